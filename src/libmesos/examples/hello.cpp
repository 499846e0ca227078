// A scheduler that runs `echo hello` once. Its argument is the master.
#include <iostream>

#include <mesos/scheduler.hpp>

using namespace mesos;

void add(TaskInfo& task, const std::string& name, double amount) {
  Resource* resource = task.add_resources();
  resource->set_name(name);
  resource->set_type(Value::SCALAR);
  resource->mutable_scalar()->set_value(amount);
}

struct Hello : Scheduler {
  bool launched = false;
  bool finished = false;

  void resourceOffers(SchedulerDriver* driver, const std::vector<Offer>& offers) override {
    for (const Offer& offer : offers) {
      if (launched) {
        driver->declineOffer(offer.id());
        continue;
      }
      TaskInfo task;
      task.set_name("hello-cpp");
      task.mutable_task_id()->set_value(task.name());
      *task.mutable_slave_id() = offer.slave_id();
      task.mutable_command()->set_value("echo hello");
      add(task, "cpus", 0.1);
      add(task, "mem", 32);
      driver->launchTasks(offer.id(), {task});
      launched = true;
    }
  }

  void statusUpdate(SchedulerDriver* driver, const TaskStatus& status) override {
    std::cout << TaskState_Name(status.state()) << " " << status.message() << std::endl;
    if (status.state() != TASK_STAGING && status.state() != TASK_STARTING && status.state() != TASK_RUNNING) {
      finished = status.state() == TASK_FINISHED;
      driver->stop();
    }
  }

  void error(SchedulerDriver*, const std::string& message) override { std::cerr << message << std::endl; }
  void registered(SchedulerDriver*, const FrameworkID&, const MasterInfo&) override {}
  void reregistered(SchedulerDriver*, const MasterInfo&) override {}
  void disconnected(SchedulerDriver*) override {}
  void offerRescinded(SchedulerDriver*, const OfferID&) override {}
  void frameworkMessage(SchedulerDriver*, const ExecutorID&, const SlaveID&, const std::string&) override {}
  void slaveLost(SchedulerDriver*, const SlaveID&) override {}
  void executorLost(SchedulerDriver*, const ExecutorID&, const SlaveID&, int) override {}
};

int main(int count, char** arguments) {
  if (count != 2) {
    std::cerr << "Usage: hello MASTER" << std::endl;
    return 2;
  }
  FrameworkInfo info;
  info.set_user("");
  info.set_name("hello");
  Hello scheduler;
  MesosSchedulerDriver(&scheduler, info, arguments[1]).run();
  return scheduler.finished ? 0 : 1;
}
