// Implementation shared by scheduler.hpp and executor.hpp: argument encoding and the callback thread. Not an API.
#pragma once

#include <cstdio>
#include <functional>
#include <memory>
#include <mutex>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include <mesos/driver.h>
#include <mesos/mesos.hpp>

namespace mesos {
namespace driver_detail {

// The encoded values of one parameter.
struct Argument {
  Argument() {}
  Argument(bool flag) : values(1, flag ? "1" : "0") {}
  Argument(const std::string& bytes) : values(1, bytes) {}
  Argument(const std::vector<std::string>& list) : values(list) {}
  Argument(const google::protobuf::MessageLite& message) : values(1, message.SerializePartialAsString()) {}

  template <typename Message>
  Argument(const std::vector<Message>& list) {
    for (const Message& message : list) values.push_back(message.SerializePartialAsString());
  }

  std::vector<std::string> values;
};

typedef std::initializer_list<Argument> Arguments;

inline std::vector<mesos_value> flatten(Arguments arguments) {
  std::vector<mesos_value> values;
  size_t position = 0;
  for (const Argument& argument : arguments) {
    for (const std::string& value : argument.values) values.push_back({position, value.data(), value.size()});
    ++position;
  }
  return values;
}

struct Event {
  std::string bytes(size_t index) const { return std::string(raw->values[index].data, raw->values[index].size); }

  template <typename Message>
  Message get(size_t index) const {
    Message message;
    if (!message.ParsePartialFromString(bytes(index))) throw std::runtime_error("Cannot parse a callback argument");
    return message;
  }

  const mesos_event* raw;
};

class Driver {
public:
  typedef std::function<void(const std::string& name, Event)> Dispatch;

  Driver(decltype(&mesos_scheduler_driver_new) construct, Arguments arguments, Dispatch dispatch) : dispatch_(dispatch) {
    const std::vector<mesos_value> values = flatten(arguments);
    char error[MESOS_ERROR_SIZE];
    handle_.reset(construct(values.data(), values.size(), error), mesos_driver_destroy);
    if (!handle_) throw std::invalid_argument(error);
  }

  ~Driver() { close(); }

  // Ends the driver, and waits for a callback that runs on another thread.
  void close() {
    call("close");
    std::unique_lock<std::mutex> lock(mutex_);
    std::thread callbacks = std::move(thread_);
    lock.unlock();
    if (callbacks.get_id() == std::this_thread::get_id()) callbacks.detach();
    if (callbacks.joinable()) callbacks.join();
  }

  Status call(const char* method, Arguments arguments = {}) {
    const std::shared_ptr<mesos_driver> handle = handle_;  // A signal handler may delete the driver during join().
    const std::vector<mesos_value> values = flatten(arguments);
    char error[MESOS_ERROR_SIZE];
    const int status = mesos_driver_call(handle.get(), method, values.data(), values.size(), error);
    if (status < 0) throw std::invalid_argument(std::string(method) + ": " + error);
    return static_cast<Status>(status);
  }

  Status start() {
    std::unique_lock<std::mutex> lock(mutex_);
    const Status status = call("start");
    if (started_) return status;
    started_ = true;
    if (status == DRIVER_ABORTED) {
      lock.unlock();
      deliver(handle_.get(), dispatch_);  // The reason for the failure.
    } else {
      thread_ = std::thread(deliverAll, handle_, dispatch_);
    }
    return status;
  }

private:
  static void deliverAll(std::shared_ptr<mesos_driver> handle, Dispatch dispatch) {
    while (deliver(handle.get(), dispatch)) {}
  }

  static bool deliver(mesos_driver* handle, const Dispatch& dispatch) {
    mesos_event* event = mesos_driver_next_event(handle);
    if (!event) return false;
    try {
      dispatch(event->name, Event{event});
    } catch (const std::exception& exception) {
      std::fprintf(stderr, "Aborting the Mesos driver: %s threw an exception: %s\n", event->name, exception.what());
      mesos_driver_call(handle, "abort", nullptr, 0, nullptr);
    }
    mesos_event_free(event);
    return true;
  }

  std::shared_ptr<mesos_driver> handle_;
  Dispatch dispatch_;
  std::mutex mutex_;
  bool started_ = false;
  std::thread thread_;
};

}  // namespace driver_detail
}  // namespace mesos
