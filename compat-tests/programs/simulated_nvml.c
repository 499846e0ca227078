/* A stand-in for libnvidia-ml.so.1 with three GPUs. Like an old driver, it lacks most newer functions.
 * With SIMULATED_NVML_UNLOADED in the environment, it behaves as if the kernel module were not loaded.
 * SIMULATED_NVML_BRAND is NVML's number for the brand of all cards, and SIMULATED_NVML_MIG the index of one in MIG mode.
 * SIMULATED_NVML_USAGE is a directory with a file for each index: used bytes, total bytes and the busy percentage.
 * While that directory has a file `hang`, no call for those figures returns. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { SUCCESS = 0, INVALID_ARGUMENT = 2, NOT_SUPPORTED = 3, DRIVER_NOT_LOADED = 9 };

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

int nvmlDeviceGetBrand(unsigned *device, unsigned *brand) {
    const char *text = getenv("SIMULATED_NVML_BRAND");
    return text && sscanf(text, "%u", brand) == 1 ? SUCCESS : NOT_SUPPORTED;
}

int nvmlDeviceGetMigMode(unsigned *device, unsigned *current, unsigned *pending) {
    const char *text = getenv("SIMULATED_NVML_MIG");
    if (!text) return NOT_SUPPORTED;
    *current = *pending = atoi(text) == device - minors;
    return SUCCESS;
}

static int read_usage(unsigned *device, unsigned long long *used, unsigned long long *total, unsigned *busy) {
    const char *directory = getenv("SIMULATED_NVML_USAGE");
    if (!directory) return NOT_SUPPORTED;

    char path[4096];
    snprintf(path, sizeof path, "%s/hang", directory);
    while (access(path, F_OK) == 0) usleep(50000);

    snprintf(path, sizeof path, "%s/%td", directory, device - minors);
    FILE *file = fopen(path, "r");
    if (!file) return NOT_SUPPORTED;
    int count = fscanf(file, "%llu %llu %u", used, total, busy);
    fclose(file);
    return count == 3 ? SUCCESS : NOT_SUPPORTED;
}

struct memory { unsigned long long total, free, used; };

int nvmlDeviceGetMemoryInfo(unsigned *device, struct memory *memory) {
    unsigned busy;
    int result = read_usage(device, &memory->used, &memory->total, &busy);
    memory->free = memory->total - memory->used;
    return result;
}

struct utilization { unsigned gpu, memory; };

int nvmlDeviceGetUtilizationRates(unsigned *device, struct utilization *utilization) {
    unsigned long long used, total;
    utilization->memory = 0;
    return read_usage(device, &used, &total, &utilization->gpu);
}

/* Apache Mesos calls these two by their first names. */
int nvmlDeviceGetCount(unsigned *count) { return nvmlDeviceGetCount_v2(count); }

int nvmlDeviceGetHandleByIndex(unsigned index, unsigned **device) { return nvmlDeviceGetHandleByIndex_v2(index, device); }
