// The C++ counterpart of native_framework.py. With the single argument MASTER, it checks the drivers' edge cases instead.
#include <cassert>
#include <cstdlib>
#include <iostream>
#include <memory>

#include <mesos/executor.hpp>
#include <mesos/scheduler.hpp>

using namespace mesos;
using std::string;
using std::vector;

const string BINARY("\0\xff", 2);

void report(const string& event) { std::cout << "{\"event\": \"" + event + "\"}" << std::endl; }

struct Worker : Executor {
  void registered(ExecutorDriver*, const ExecutorInfo& info, const FrameworkInfo& framework, const SlaveInfo& agent) override {
    assert(info.executor_id().value() == "worker");
    assert(framework.name() == "native");
    assert(agent.has_hostname());
  }
  void reregistered(ExecutorDriver*, const SlaveInfo&) override { ++restarts; }
  void disconnected(ExecutorDriver*) override {}
  void launchTask(ExecutorDriver* driver, const TaskInfo& task) override {
    std::cout << "launched\n";
    update(driver, task.task_id(), TASK_RUNNING);
  }
  void killTask(ExecutorDriver* driver, const TaskID& id) override { update(driver, id, TASK_KILLED); }
  void frameworkMessage(ExecutorDriver* driver, const string& data) override { driver->sendFrameworkMessage(data + std::to_string(restarts)); }
  void shutdown(ExecutorDriver* driver) override { driver->stop(); }
  void error(ExecutorDriver*, const string& message) override { failure = message; }

  static void update(ExecutorDriver* driver, const TaskID& id, TaskState state) {
    TaskStatus status;
    *status.mutable_task_id() = id;
    status.set_state(state);
    driver->sendStatusUpdate(status);
  }

  int restarts = 0;
  string failure;
};

struct OneTask : Scheduler {
  explicit OneTask(const string& command = "true") {
    task.set_name("task");
    task.mutable_task_id()->set_value("task");
    task.mutable_executor()->mutable_executor_id()->set_value("worker");
    task.mutable_executor()->mutable_command()->set_value(command);
    for (const string name : {"cpus", "mem"}) {
      Resource* resource = task.add_resources();
      resource->set_name(name);
      resource->set_type(Value::SCALAR);
      resource->mutable_scalar()->set_value(name == "cpus" ? 0.1 : 128);
    }
  }

  void registered(SchedulerDriver*, const FrameworkID&, const MasterInfo&) override {}
  void reregistered(SchedulerDriver*, const MasterInfo&) override { report("reregistered"); }
  void disconnected(SchedulerDriver*) override { report("disconnected"); }
  void resourceOffers(SchedulerDriver* driver, const vector<Offer>& offers) override {
    for (const Offer& offer : offers) {
      if (task.has_slave_id()) {
        driver->declineOffer(offer.id());
      } else {
        *task.mutable_slave_id() = offer.slave_id();
        driver->launchTasks(offer.id(), {task});
      }
    }
  }
  void offerRescinded(SchedulerDriver*, const OfferID&) override {}
  void statusUpdate(SchedulerDriver* driver, const TaskStatus& status) override {
    report(TaskState_Name(status.state()));
    driver->acknowledgeStatusUpdate(status);
    if (status.state() == TASK_KILLED) driver->stop();
  }
  void frameworkMessage(SchedulerDriver*, const ExecutorID&, const SlaveID&, const string& data) override {
    report(data.substr(0, 2) == BINARY ? "restarts " + data.substr(2) : "corrupt message");
  }
  void slaveLost(SchedulerDriver*, const SlaveID&) override {}
  void executorLost(SchedulerDriver*, const ExecutorID&, const SlaveID&, int) override {}
  void error(SchedulerDriver*, const string& message) override { failure = message; }

  TaskInfo task;
  string failure;
};

FrameworkInfo frameworkInfo(const string& name) {
  FrameworkInfo info;
  info.set_name(name);
  info.set_principal("alice");
  info.set_checkpoint(true);
  info.set_failover_timeout(600);
  return info;
}

MesosSchedulerDriver* newDriver(Scheduler* callbacks, const string& master) {
  const FrameworkInfo info = frameworkInfo("native");
  const char* secret = std::getenv("FRAMEWORK_SECRET");
  if (!secret) return new MesosSchedulerDriver(callbacks, info, master, false);
  Credential credential;
  credential.set_principal(info.principal());
  credential.set_secret(secret);
  return new MesosSchedulerDriver(callbacks, info, master, false, credential);
}

Status schedule(const string& master, const string& command) {
  OneTask callbacks(command);
  const TaskInfo& task = callbacks.task;
  const std::unique_ptr<MesosSchedulerDriver> owned(newDriver(&callbacks, master));
  MesosSchedulerDriver& driver = *owned;
  TaskStatus query;
  *query.mutable_task_id() = task.task_id();
  driver.start();
  for (string line; std::getline(std::cin, line);) {
    if (line == "message") driver.sendFrameworkMessage(task.executor().executor_id(), task.slave_id(), BINARY);
    else if (line == "reconcile") driver.reconcileTasks({query});
    else driver.killTask(task.task_id());
  }
  return driver.join();
}

struct RenamesAndThrows : OneTask {
  void registered(SchedulerDriver* driver, const FrameworkID& id, const MasterInfo&) override {
    FrameworkInfo info = frameworkInfo("renamed");
    *info.mutable_id() = id;
    driver->updateFramework(info, {}, {});
    driver->killTask(task.task_id());
  }
  void statusUpdate(SchedulerDriver* driver, const TaskStatus&) override { driver->killTask(TaskID()); }
};

Status checkEdgeCases(const string& master) {
  Worker worker;
  assert(MesosExecutorDriver(&worker, {{"MESOS_SLAVE_PID", "nonsense"}}).run() == DRIVER_ABORTED);
  assert(worker.failure == "Failed to parse MESOS_SLAVE_PID 'nonsense'");

  OneTask idle;
  MesosSchedulerDriver unstarted(&idle, frameworkInfo("idle"), "zk://");
  for (Status status : {unstarted.reviveOffers(), unstarted.reviveOffers({"a"}), unstarted.suppressOffers(), unstarted.suppressOffers({"a"}),
                        unstarted.requestResources({Request()}), unstarted.acceptOffers({}, {}), unstarted.abort(), unstarted.join()}) {
    assert(status == DRIVER_NOT_STARTED);
  }
  assert(unstarted.start() == DRIVER_ABORTED);
  assert(idle.failure.find("Failed to create a master detector") == 0);
  for (int round = 0; round < 20; ++round) assert(MesosSchedulerDriver(&idle, frameworkInfo("idle"), master).start() == DRIVER_RUNNING);

  RenamesAndThrows throws;
  MesosSchedulerDriver driver(&throws, frameworkInfo("first"), {"*"}, master, true);
  assert(driver.run() == DRIVER_ABORTED);
  return driver.stop();
}

int main(int count, char** arguments) {
  Worker worker;
  if (count == 1) report(Status_Name(MesosExecutorDriver(&worker).run()));
  else report(Status_Name(count == 2 ? checkEdgeCases(arguments[1]) : schedule(arguments[1], arguments[2])));
}
