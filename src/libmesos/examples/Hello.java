import java.util.List;

import org.apache.mesos.MesosSchedulerDriver;
import org.apache.mesos.Protos.*;
import org.apache.mesos.Scheduler;
import org.apache.mesos.SchedulerDriver;

/** A scheduler that runs `echo hello` once. Its argument is the master. */
public class Hello implements Scheduler {
  private boolean launched;
  private volatile boolean finished;

  public static void main(String[] arguments) {
    Hello scheduler = new Hello();
    new MesosSchedulerDriver(scheduler, FrameworkInfo.newBuilder().setUser("").setName("hello").build(), arguments[0]).run();
    System.exit(scheduler.finished ? 0 : 1);
  }

  private static Resource.Builder scalar(String name, double amount) {
    return Resource.newBuilder().setName(name).setType(Value.Type.SCALAR).setScalar(Value.Scalar.newBuilder().setValue(amount));
  }

  public void resourceOffers(SchedulerDriver driver, List<Offer> offers) {
    for (Offer offer : offers) {
      if (launched) {
        driver.declineOffer(offer.getId());
        continue;
      }
      TaskInfo task = TaskInfo.newBuilder()
          .setName("hello-java")
          .setTaskId(TaskID.newBuilder().setValue("hello-java"))
          .setSlaveId(offer.getSlaveId())
          .setCommand(CommandInfo.newBuilder().setValue("echo hello"))
          .addResources(scalar("cpus", 0.1))
          .addResources(scalar("mem", 32))
          .build();
      driver.launchTasks(List.of(offer.getId()), List.of(task));
      launched = true;
    }
  }

  public void statusUpdate(SchedulerDriver driver, TaskStatus status) {
    System.out.println(status.getState() + " " + status.getMessage());
    if (!List.of(TaskState.TASK_STAGING, TaskState.TASK_STARTING, TaskState.TASK_RUNNING).contains(status.getState())) {
      finished = status.getState() == TaskState.TASK_FINISHED;
      driver.stop();
    }
  }

  public void error(SchedulerDriver driver, String message) { System.err.println(message); }
  public void registered(SchedulerDriver driver, FrameworkID id, MasterInfo master) {}
  public void reregistered(SchedulerDriver driver, MasterInfo master) {}
  public void disconnected(SchedulerDriver driver) {}
  public void offerRescinded(SchedulerDriver driver, OfferID offer) {}
  public void frameworkMessage(SchedulerDriver driver, ExecutorID executor, SlaveID agent, byte[] data) {}
  public void slaveLost(SchedulerDriver driver, SlaveID agent) {}
  public void executorLost(SchedulerDriver driver, ExecutorID executor, SlaveID agent, int status) {}
}
