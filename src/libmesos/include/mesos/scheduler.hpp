// The scheduler driver for C++11 and later. See docs/frameworks/first-framework.md.
#pragma once

#include <mesos/driver.hpp>
#include <mesos/scheduler/scheduler.pb.h>

namespace mesos {

// Every method returns the driver's status, and may be called from any thread.
class SchedulerDriver {
public:
  virtual ~SchedulerDriver() {}
  virtual Status start() = 0;
  virtual Status stop(bool failover = false) = 0;  // Without failover, the master kills the framework's tasks.
  virtual Status abort() = 0;
  virtual Status join() = 0;
  virtual Status run() = 0;

  virtual Status acceptOffers(const std::vector<OfferID>&, const std::vector<Offer::Operation>&, const Filters& = Filters()) = 0;
  virtual Status launchTasks(const std::vector<OfferID>&, const std::vector<TaskInfo>&, const Filters& = Filters()) = 0;
  virtual Status launchTasks(const OfferID&, const std::vector<TaskInfo>&, const Filters& = Filters()) = 0;
  virtual Status declineOffer(const OfferID&, const Filters& = Filters()) = 0;
  virtual Status requestResources(const std::vector<Request>&) = 0;

  // No argument means all roles; an empty list means none.
  virtual Status reviveOffers() = 0;
  virtual Status reviveOffers(const std::vector<std::string>& roles) = 0;
  virtual Status suppressOffers() = 0;
  virtual Status suppressOffers(const std::vector<std::string>& roles) = 0;

  virtual Status killTask(const TaskID&) = 0;
  virtual Status acknowledgeStatusUpdate(const TaskStatus&) = 0;
  virtual Status reconcileTasks(const std::vector<TaskStatus>&) = 0;
  virtual Status sendFrameworkMessage(const ExecutorID&, const SlaveID&, const std::string& data) = 0;
  virtual Status updateFramework(const FrameworkInfo&, const std::vector<std::string>& suppressed, scheduler::OfferConstraints&&) = 0;
};

// Callbacks run one at a time on the driver's thread.
class Scheduler {
public:
  virtual ~Scheduler() {}
  virtual void registered(SchedulerDriver*, const FrameworkID&, const MasterInfo&) = 0;
  virtual void reregistered(SchedulerDriver*, const MasterInfo&) = 0;
  virtual void disconnected(SchedulerDriver*) = 0;
  virtual void resourceOffers(SchedulerDriver*, const std::vector<Offer>&) = 0;
  virtual void offerRescinded(SchedulerDriver*, const OfferID&) = 0;
  virtual void statusUpdate(SchedulerDriver*, const TaskStatus&) = 0;
  virtual void frameworkMessage(SchedulerDriver*, const ExecutorID&, const SlaveID&, const std::string& data) = 0;
  virtual void slaveLost(SchedulerDriver*, const SlaveID&) = 0;
  virtual void executorLost(SchedulerDriver*, const ExecutorID&, const SlaveID&, int waitStatus) = 0;
  virtual void error(SchedulerDriver*, const std::string& message) = 0;
};

class MesosSchedulerDriver : public SchedulerDriver {
public:
  // `master` is HOST:PORT, zk://... or file://... If `implicit`, updates are acknowledged when statusUpdate returns.
  MesosSchedulerDriver(Scheduler* callbacks, const FrameworkInfo& info, const std::string& master, bool implicit = true)
    : MesosSchedulerDriver(callbacks, {withUser(info), master, implicit}) {}

  MesosSchedulerDriver(Scheduler* callbacks, const FrameworkInfo& info, const std::string& master, const Credential& credential)
    : MesosSchedulerDriver(callbacks, {withUser(info), master, true, credential}) {}

  MesosSchedulerDriver(Scheduler* callbacks, const FrameworkInfo& info, const std::string& master, bool implicit, const Credential& credential)
    : MesosSchedulerDriver(callbacks, {withUser(info), master, implicit, credential}) {}

  MesosSchedulerDriver(Scheduler* callbacks, const FrameworkInfo& info, const std::vector<std::string>& suppressed,
                       const std::string& master, bool implicit)
    : MesosSchedulerDriver(callbacks, {withUser(info), master, implicit, {}, suppressed}) {}

  MesosSchedulerDriver(Scheduler* callbacks, const FrameworkInfo& info, const std::vector<std::string>& suppressed,
                       const std::string& master, bool implicit, const Credential& credential)
    : MesosSchedulerDriver(callbacks, {withUser(info), master, implicit, credential, suppressed}) {}

  ~MesosSchedulerDriver() override { driver_.close(); }

  Status start() override { return driver_.start(); }
  Status stop(bool failover = false) override { return driver_.call("stop", {failover}); }
  Status abort() override { return driver_.call("abort"); }
  Status join() override { return driver_.call("join"); }
  Status run() override { start(); return join(); }

  Status acceptOffers(const std::vector<OfferID>& offers, const std::vector<Offer::Operation>& operations,
                      const Filters& filters = Filters()) override {
    return driver_.call("acceptOffers", {offers, operations, filters});
  }

  Status launchTasks(const std::vector<OfferID>& offers, const std::vector<TaskInfo>& tasks, const Filters& filters = Filters()) override {
    return driver_.call("launchTasks", {offers, tasks, filters});
  }

  Status launchTasks(const OfferID& offer, const std::vector<TaskInfo>& tasks, const Filters& filters = Filters()) override {
    return launchTasks(std::vector<OfferID>(1, offer), tasks, filters);
  }

  Status declineOffer(const OfferID& offer, const Filters& filters = Filters()) override { return driver_.call("declineOffer", {offer, filters}); }
  Status requestResources(const std::vector<Request>& requests) override { return driver_.call("requestResources", {requests}); }
  Status reviveOffers() override { return driver_.call("reviveOffers"); }
  Status reviveOffers(const std::vector<std::string>& roles) override { return driver_.call("reviveRoles", {roles}); }
  Status suppressOffers() override { return driver_.call("suppressOffers"); }
  Status suppressOffers(const std::vector<std::string>& roles) override { return driver_.call("suppressRoles", {roles}); }
  Status killTask(const TaskID& task) override { return driver_.call("killTask", {task}); }
  Status acknowledgeStatusUpdate(const TaskStatus& status) override { return driver_.call("acknowledgeStatusUpdate", {withState(status)}); }

  Status reconcileTasks(const std::vector<TaskStatus>& statuses) override {
    std::vector<TaskStatus> complete;
    for (const TaskStatus& status : statuses) complete.push_back(withState(status));
    return driver_.call("reconcileTasks", {complete});
  }

  Status sendFrameworkMessage(const ExecutorID& executorId, const SlaveID& agentId, const std::string& data) override {
    return driver_.call("sendFrameworkMessage", {executorId, agentId, data});
  }

  Status updateFramework(const FrameworkInfo& info, const std::vector<std::string>& suppressed,
                         scheduler::OfferConstraints&& constraints) override {
    return driver_.call("updateFramework", {withUser(info), suppressed, constraints});
  }

private:
  MesosSchedulerDriver(Scheduler* callbacks, driver_detail::Arguments arguments)
    : driver_(mesos_scheduler_driver_new, arguments,
              [this, callbacks](const std::string& name, driver_detail::Event event) { invokeCallback(*callbacks, name, event); }) {}

  // Callers may omit these two required fields: the driver fills in the user, and does not read the state.
  static FrameworkInfo withUser(FrameworkInfo info) { info.mutable_user(); return info; }
  static TaskStatus withState(TaskStatus status) { status.set_state(status.state()); return status; }

  static std::vector<Offer> offersOf(driver_detail::Event event) {
    std::vector<Offer> offers;
    for (size_t index = 0; index < event.raw->count; ++index) offers.push_back(event.get<Offer>(index));
    return offers;
  }

  void invokeCallback(Scheduler& to, const std::string& name, driver_detail::Event event) {
    if (name == "registered") to.registered(this, event.get<FrameworkID>(0), event.get<MasterInfo>(1));
    else if (name == "reregistered") to.reregistered(this, event.get<MasterInfo>(0));
    else if (name == "disconnected") to.disconnected(this);
    else if (name == "resourceOffers") to.resourceOffers(this, offersOf(event));
    else if (name == "offerRescinded") to.offerRescinded(this, event.get<OfferID>(0));
    else if (name == "statusUpdate") to.statusUpdate(this, event.get<TaskStatus>(0));
    else if (name == "frameworkMessage") to.frameworkMessage(this, event.get<ExecutorID>(0), event.get<SlaveID>(1), event.bytes(2));
    else if (name == "slaveLost") to.slaveLost(this, event.get<SlaveID>(0));
    else if (name == "executorLost") to.executorLost(this, event.get<ExecutorID>(0), event.get<SlaveID>(1), std::stoi(event.bytes(2)));
    else if (name == "error") to.error(this, event.bytes(0));
  }

  driver_detail::Driver driver_;
};

}  // namespace mesos
