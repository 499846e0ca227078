/* Opens the libraries that its arguments name, and prints for each whose it is. The host's have no symbol `origin`. */
#include <dlfcn.h>
#include <stdio.h>

int main(int count, char **names) {
    for (int index = 1; index < count; index++) {
        void *library = dlopen(names[index], RTLD_LAZY);
        const char *origin = library ? dlsym(library, "origin") : "missing";
        puts(origin ? origin : "host");
    }
}
