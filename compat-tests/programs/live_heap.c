/* Preloaded into a program that uses glibc's malloc. Five times a second, it appends the number of
 * allocated bytes to the file $LIVE_HEAP_FILE. The resident size would also count freed memory. */
#include <malloc.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static void *report(void *file) {
  for (;;) {
    struct mallinfo2 info = mallinfo2();
    fprintf(file, "%zu\n", info.uordblks + info.hblkhd);
    fflush(file);
    usleep(200000);
  }
}

__attribute__((constructor)) static void start(void) {
  sigset_t all, before;
  pthread_t thread;

  /* The program's children are not measured. */
  unsetenv("LD_PRELOAD");

  /* The program's own threads must get its signals. */
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  pthread_create(&thread, NULL, report, fopen(getenv("LIVE_HEAP_FILE"), "ae"));
  pthread_sigmask(SIG_SETMASK, &before, NULL);
}
