// The executor driver for C++11 and later. See docs/frameworks/first-framework.md.
#pragma once

#include <map>

#include <mesos/driver.hpp>

namespace mesos {

// Every method returns the driver's status, and may be called from any thread.
class ExecutorDriver {
public:
  virtual ~ExecutorDriver() {}
  virtual Status start() = 0;
  virtual Status stop() = 0;
  virtual Status abort() = 0;
  virtual Status join() = 0;
  virtual Status run() = 0;
  virtual Status sendStatusUpdate(const TaskStatus&) = 0;
  virtual Status sendFrameworkMessage(const std::string& data) = 0;
};

// Callbacks run one at a time on the driver's thread, so run long tasks on another thread.
class Executor {
public:
  virtual ~Executor() {}
  virtual void registered(ExecutorDriver*, const ExecutorInfo&, const FrameworkInfo&, const SlaveInfo&) = 0;
  virtual void reregistered(ExecutorDriver*, const SlaveInfo&) = 0;
  virtual void disconnected(ExecutorDriver*) = 0;  // Never called, as in Apache Mesos 1.11.0.
  virtual void launchTask(ExecutorDriver*, const TaskInfo&) = 0;
  virtual void killTask(ExecutorDriver*, const TaskID&) = 0;
  virtual void frameworkMessage(ExecutorDriver*, const std::string& data) = 0;
  virtual void shutdown(ExecutorDriver*) = 0;
  virtual void error(ExecutorDriver*, const std::string& message) = 0;
};

class MesosExecutorDriver : public ExecutorDriver {
public:
  // A non-empty `environment` replaces the MESOS_* variables that the agent set.
  explicit MesosExecutorDriver(Executor* callbacks, const std::map<std::string, std::string>& environment = {})
    : driver_(mesos_executor_driver_new, {assignments(environment)},
              [this, callbacks](const std::string& name, driver_detail::Event event) { invokeCallback(*callbacks, name, event); }) {}

  ~MesosExecutorDriver() override { driver_.close(); }

  Status start() override { return driver_.start(); }
  Status stop() override { return driver_.call("stop"); }
  Status abort() override { return driver_.call("abort"); }
  Status join() override { return driver_.call("join"); }
  Status run() override { start(); return join(); }
  Status sendStatusUpdate(const TaskStatus& status) override { return driver_.call("sendStatusUpdate", {status}); }
  Status sendFrameworkMessage(const std::string& data) override { return driver_.call("sendFrameworkMessage", {data}); }

private:
  static std::vector<std::string> assignments(const std::map<std::string, std::string>& environment) {
    std::vector<std::string> list;
    for (const auto& variable : environment) list.push_back(variable.first + "=" + variable.second);
    return list;
  }

  void invokeCallback(Executor& to, const std::string& name, driver_detail::Event event) {
    if (name == "registered") to.registered(this, event.get<ExecutorInfo>(0), event.get<FrameworkInfo>(1), event.get<SlaveInfo>(2));
    else if (name == "reregistered") to.reregistered(this, event.get<SlaveInfo>(0));
    else if (name == "launchTask") to.launchTask(this, event.get<TaskInfo>(0));
    else if (name == "killTask") to.killTask(this, event.get<TaskID>(0));
    else if (name == "frameworkMessage") to.frameworkMessage(this, event.bytes(0));
    else if (name == "shutdown") to.shutdown(this);
    else if (name == "error") to.error(this, event.bytes(0));
  }

  driver_detail::Driver driver_;
};

}  // namespace mesos
