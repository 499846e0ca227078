/* Checks mesos/driver.h from one thread, against the master in argv[1]. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <mesos/driver.h>

enum { NOT_STARTED = 1, RUNNING, ABORTED, STOPPED };
static char error[MESOS_ERROR_SIZE];

static mesos_driver* scheduler(const char* master) {
  mesos_value values[] = {{0, "\x0a\x00\x12\x01" "c", 5}, {1, master, strlen(master)}};
  return mesos_scheduler_driver_new(values, 2, error);
}

static int call(mesos_driver* driver, const char* method) { return mesos_driver_call(driver, method, NULL, 0, error); }

static void rejected(mesos_driver* driver, const char* method, const char* data, size_t size, const char* reason) {
  mesos_value value = {0, data, size};
  assert(mesos_driver_call(driver, method, &value, 1, error) == -1);
  assert(strstr(error, reason));
}

static void expect(mesos_driver* driver, const char* name, size_t count) {
  mesos_event* event = mesos_driver_next_event(driver);
  assert(!strcmp(event->name, name));
  assert(event->count == count);
  mesos_event_free(event);
}

static void random_arguments(mesos_driver* driver) {
  const char* methods[] = {"launchTasks", "acceptOffers", "killTask", "reconcileTasks", "updateFramework", "reviveRoles", "stop", "join"};
  srand(1);
  for (int round = 0; round < 20000; ++round) {
    char data[24];
    mesos_value values[3];
    for (size_t at = 0; at < sizeof data; ++at) data[at] = (char)(rand() % (round % 2 ? 256 : 20));
    for (int at = 0; at < 3; ++at) values[at] = (mesos_value){(size_t)rand() % 4, data + 8 * at, (size_t)rand() % 9};
    int status = mesos_driver_call(driver, methods[rand() % 8], values, (size_t)rand() % 4, error);
    assert(status == NOT_STARTED || (status == -1 && !strstr(error, "Internal error")));
  }
}

int main(int argc, char** argv) {
  char long_name[2 * MESOS_ERROR_SIZE] = {0};
  assert(argc == 2);
  assert(!mesos_scheduler_driver_new(NULL, 0, NULL));
  assert(!mesos_executor_driver_new(NULL, 1, error));
  assert(!scheduler("\xff"));
  assert(!mesos_driver_next_event(NULL));
  mesos_event_free(NULL);
  mesos_driver_destroy(NULL);

  mesos_driver* driver = scheduler(argv[1]);
  random_arguments(driver);
  assert(call(driver, "start") == RUNNING);
  expect(driver, "registered", 2);
  rejected(NULL, "stop", "", 0, "Null pointer");
  rejected(driver, NULL, "", 0, "Null pointer");
  rejected(driver, "killTask", NULL, 1, "Null pointer");
  rejected(driver, "killTask", "", (size_t)-1, "limit");
  rejected(driver, "killTask", "\xff", 1, "Invalid TaskID");
  rejected(driver, "killTask", "", 0, "value");
  rejected(driver, memset(long_name, 'x', sizeof long_name - 1), "", 0, "no method");
  assert(strlen(error) == MESOS_ERROR_SIZE - 1);
  assert(call(driver, "stop") == STOPPED);
  assert(!mesos_driver_next_event(driver));
  assert(call(driver, "join") == STOPPED);
  mesos_driver_destroy(driver);

  driver = mesos_executor_driver_new(NULL, 0, error);
  assert(call(driver, "start") == ABORTED);
  expect(driver, "error", 1);
  assert(!mesos_driver_next_event(driver));
  mesos_driver_destroy(driver);
}
