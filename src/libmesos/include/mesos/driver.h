/* The C interface of the scheduler and executor drivers in libmesos.so.
 *
 * Methods and events have the names and parameter order of scheduler.hpp and executor.hpp, without the callbacks'
 * driver parameter. Messages are serialized protobuf of mesos/mesos.proto; numbers and booleans are decimal text.
 * Any thread may call any function. The library copies its input. */
#ifndef MESOS_DRIVER_H
#define MESOS_DRIVER_H

#include <stddef.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Every `error` is NULL or a buffer of this size, which receives the reason for a failure as a C string. */
#define MESOS_ERROR_SIZE 512

typedef struct mesos_driver mesos_driver;

/* An argument for the parameter at `position`, counted from 0. A list has one value per element, all with the
 * same position. An omitted optional argument has none. */
typedef struct {
  size_t position;
  const char* data;
  size_t size;
} mesos_value;

typedef struct {
  const char* name;
  const mesos_value* values; /* ordered by position */
  size_t count;
} mesos_event;

/* Arguments: FrameworkInfo, master, and optionally implicit acknowledgements (default 1), Credential and a list of
 * suppressed roles. Returns NULL on failure. */
mesos_driver* mesos_scheduler_driver_new(const mesos_value* values, size_t count, char* error);

/* Optional argument: a list of NAME=VALUE that replaces the process's MESOS_* variables. Returns NULL on failure. */
mesos_driver* mesos_executor_driver_new(const mesos_value* values, size_t count, char* error);

/* Returns a mesos.Status, or -1 if the call is invalid and had no effect. Differences from the C++ methods:
 *
 *   run      does not exist: call start, then read events.
 *   start    returns DRIVER_ABORTED if it fails; the event "error" then gives the reason.
 *   join     accepts a timeout in milliseconds, after which it returns DRIVER_RUNNING. A driver finishes only
 *            when its current event has been read and freed.
 *   close    sends queued calls, ends the driver without removing the framework, and wakes the threads that wait
 *            in join or mesos_driver_next_event. This call and later ones return DRIVER_ABORTED.
 *   reviveOffers, suppressOffers    apply to all roles if the list is empty.
 *   reviveRoles, suppressRoles      do the same, but nothing if the list is empty. */
int mesos_driver_call(mesos_driver* driver, const char* method, const mesos_value* values, size_t count, char* error);

/* Waits for an event. Returns NULL once the driver is stopped or closed, or could not start. An aborted driver
 * (after abort or the event "error") still has to be stopped or closed. */
mesos_event* mesos_driver_next_event(mesos_driver* driver);

/* Marks the event as handled, like returning from a callback. Only then does the driver acknowledge a status update
 * implicitly, and produce the next event. The scheduler's calls may wait until then. Accepts NULL. */
void mesos_event_free(mesos_event* event);

/* Closes and frees the driver, which no other thread may be using. Accepts NULL. */
void mesos_driver_destroy(mesos_driver* driver);

#ifdef __cplusplus
}
#endif

#endif
