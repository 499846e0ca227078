/* A stand-in for libnvidia-ml.so.1 with three GPUs. Like an old driver, it lacks all newer functions.
 * With SIMULATED_NVML_UNLOADED in the environment, it behaves as if the kernel module were not loaded. */
#include <stdio.h>
#include <stdlib.h>

enum { SUCCESS = 0, INVALID_ARGUMENT = 2, DRIVER_NOT_LOADED = 9 };

/* By index. On real machines, too, the two numbers can differ. */
static unsigned minors[] = {1, 0, 4};
#define COUNT (sizeof minors / sizeof minors[0])

int nvmlInit_v2(void) { return getenv("SIMULATED_NVML_UNLOADED") ? DRIVER_NOT_LOADED : SUCCESS; }

int nvmlShutdown(void) { return SUCCESS; }

const char *nvmlErrorString(int error) { return error == DRIVER_NOT_LOADED ? "Driver Not Loaded" : "Invalid Argument"; }

int nvmlSystemGetDriverVersion(char *version, unsigned size) {
    snprintf(version, size, "390.48");
    return SUCCESS;
}

int nvmlDeviceGetCount_v2(unsigned *count) {
    *count = COUNT;
    return SUCCESS;
}

int nvmlDeviceGetHandleByIndex_v2(unsigned index, unsigned **device) {
    if (index >= COUNT) return INVALID_ARGUMENT;
    *device = &minors[index];
    return SUCCESS;
}

int nvmlDeviceGetMinorNumber(unsigned *device, unsigned *minor) {
    *minor = *device;
    return SUCCESS;
}

/* Apache Mesos calls these two by their first names. */
int nvmlDeviceGetCount(unsigned *count) { return nvmlDeviceGetCount_v2(count); }

int nvmlDeviceGetHandleByIndex(unsigned index, unsigned **device) { return nvmlDeviceGetHandleByIndex_v2(index, device); }
