import java.io.File;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.util.Base64;
import java.util.List;
import java.util.concurrent.CountDownLatch;

import org.apache.mesos.MesosSchedulerDriver;
import org.apache.mesos.Protos.ExecutorID;
import org.apache.mesos.Protos.FrameworkID;
import org.apache.mesos.Protos.FrameworkInfo;
import org.apache.mesos.Protos.MasterInfo;
import org.apache.mesos.Protos.Offer;
import org.apache.mesos.Protos.OfferID;
import org.apache.mesos.Protos.SlaveID;
import org.apache.mesos.Protos.TaskStatus;
import org.apache.mesos.Scheduler;
import org.apache.mesos.SchedulerDriver;

/**
 * Makes, starts, ends and forgets drivers, in every order: stopped, aborted, aborted and stopped, or forgotten while they run.
 *
 * <pre>java DriverCycles MASTER FRAMEWORK_INFO CYCLES</pre>
 *
 * After each tenth of the cycles a line of JSON tells the memory (KiB), threads and open files of the process.
 */
public final class DriverCycles implements Scheduler {
  private final CountDownLatch registered = new CountDownLatch(1);

  public static void main(String[] given) throws Exception {
    FrameworkInfo framework = FrameworkInfo.parseFrom(Base64.getDecoder().decode(given[1]));
    int cycles = Integer.parseInt(given[2]);
    for (int cycle = 1; cycle <= cycles; cycle++) {
      once(given[0], framework, cycle % 5);
      if (cycle % Math.max(1, cycles / 10) == 0) {
        collectDrivers();
        SteeredScheduler.tell("cycles", "count", cycle, "rss", status("VmRSS:"), "threads", status("Threads:"),
            "files", new File("/proc/self/fd").list().length);
      }
    }
  }

  private static void once(String master, FrameworkInfo framework, int ending) throws InterruptedException {
    DriverCycles scheduler = new DriverCycles();
    MesosSchedulerDriver driver = new MesosSchedulerDriver(scheduler, framework, master);
    if (ending == 0) {
      return;
    }
    driver.start();
    if (ending != 1) {
      scheduler.registered.await();
    }
    if (ending == 2 || ending == 3) {
      driver.abort();
    }
    if (ending != 2 && ending != 4) {
      driver.stop();
    }
    if (ending != 4) {
      driver.join();
    }
  }

  /** A driver's thread ends shortly after its finalizer returns. Threads that remain after five seconds are counted as leaked. */
  private static void collectDrivers() throws InterruptedException {
    long deadline = System.nanoTime() + 5_000_000_000L;
    do {
      System.gc();
      System.runFinalization();
      Thread.sleep(10);
    } while (hasDriverThread() && System.nanoTime() < deadline);
  }

  private static boolean hasDriverThread() {
    for (File thread : new File("/proc/self/task").listFiles()) {
      try {
        if (Files.readAllLines(thread.toPath().resolve("comm")).contains("scheduler")) {
          return true;
        }
      } catch (java.io.IOException ended) {
        // The thread ended after it was listed.
      }
    }
    return false;
  }

  private static int status(String name) throws java.io.IOException {
    for (String line : Files.readAllLines(Paths.get("/proc/self/status"))) {
      if (line.startsWith(name)) {
        return Integer.parseInt(line.replaceAll("[^0-9]", ""));
      }
    }
    throw new IllegalStateException(name);
  }

  @Override public void registered(SchedulerDriver driver, FrameworkID id, MasterInfo master) {
    registered.countDown();
  }

  @Override public void reregistered(SchedulerDriver driver, MasterInfo master) {}

  @Override public void disconnected(SchedulerDriver driver) {}

  @Override public void resourceOffers(SchedulerDriver driver, List<Offer> offers) {}

  @Override public void offerRescinded(SchedulerDriver driver, OfferID offer) {}

  @Override public void statusUpdate(SchedulerDriver driver, TaskStatus status) {}

  @Override public void frameworkMessage(SchedulerDriver driver, ExecutorID executor, SlaveID agent, byte[] data) {}

  @Override public void slaveLost(SchedulerDriver driver, SlaveID agent) {}

  @Override public void executorLost(SchedulerDriver driver, ExecutorID executor, SlaveID agent, int status) {}

  @Override public void error(SchedulerDriver driver, String message) {}
}
