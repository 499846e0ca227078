import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.Iterator;
import java.util.List;
import java.util.concurrent.CancellationException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.apache.mesos.Log;
import org.apache.mesos.MesosSchedulerDriver;
import org.apache.mesos.Protos;
import org.apache.mesos.Scheduler;
import org.apache.mesos.state.LevelDBState;
import org.apache.mesos.state.LogState;
import org.apache.mesos.state.State;
import org.apache.mesos.state.Variable;
import org.apache.mesos.state.ZooKeeperState;

/**
 * Uses org.apache.mesos.state and org.apache.mesos.Log as frameworks do.
 *
 * <p>`States check GROUP DIRECTORY SERVERS` runs the methods of a group (`levelDb...`) and prints `passed NAME` for each.
 * `States leveldb|log|zookeeper DIRECTORY SERVERS NAME[=VALUE]...` reads and stores variables, and prints what it finds; in
 * ZooKeeper the directory is a node.
 */
public class States {
  static String directory;
  static String servers;

  public static void main(String[] args) throws Exception {
    directory = args[args[0].equals("check") ? 2 : 1];
    servers = args[args[0].equals("check") ? 3 : 2];
    if (args[0].equals("check")) {
      for (Method method : States.class.getDeclaredMethods()) {
        if (method.getName().startsWith(args[1])) {
          method.invoke(null);
          System.out.println("passed " + method.getName());
        }
      }
      // Threads of the library must not keep the JVM.
      return;
    }
    State state = open(args[0]);
    for (String argument : Arrays.copyOfRange(args, 3, args.length)) {
      String[] parts = argument.split("=", 2);
      Variable variable = state.fetch(parts[0]).get();
      if (parts.length == 2) {
        variable = state.store(variable.mutate(parts[1].getBytes("UTF-8"))).get();
      }
      System.out.println("value " + parts[0] + "=" + text(variable));
    }
    finish(state);
  }

  static State open(String kind) {
    switch (kind) {
      case "log":
        return new LogState(servers, 10, TimeUnit.SECONDS, "/one", 1, directory, 3);
      case "zookeeper":
        return new ZooKeeperState(servers, 10, TimeUnit.SECONDS, directory, "digest", "user:secret".getBytes());
      default:
        return new LevelDBState(directory);
    }
  }

  // What the checks say.

  static void check(boolean holds, Object what) {
    if (!holds) {
      throw new AssertionError(what);
    }
  }

  interface Action {
    void run() throws Exception;
  }

  static void fails(Class<? extends Throwable> with, String text, Action action) throws Exception {
    try {
      action.run();
    } catch (Throwable thrown) {
      check(with.isInstance(thrown) && String.valueOf(thrown.getMessage()).contains(text), thrown);
      return;
    }
    throw new AssertionError("no " + with.getSimpleName() + " with '" + text + "'");
  }

  static String text(Variable variable) {
    return new String(variable.value(), java.nio.charset.StandardCharsets.UTF_8);
  }

  static List<String> names(State state) throws Exception {
    List<String> names = new ArrayList<>();
    for (Iterator<String> all = state.names().get(); all.hasNext(); ) {
      names.add(all.next());
    }
    Collections.sort(names);
    return names;
  }

  /** What the JVM does when nobody refers to the object any more; here to choose the order. */
  static void finish(Object object) throws Exception {
    for (Class<?> type = object.getClass(); type != Object.class; type = type.getSuperclass()) {
      for (Method method : type.getDeclaredMethods()) {
        if (method.getName().equals("finalize")) {
          method.setAccessible(true);
          method.invoke(object);
          return;
        }
      }
    }
  }

  // Every kind of state.

  static void hasVariables(State state) throws Exception {
    Variable empty = state.fetch("name").get();
    check(empty.value().length == 0, text(empty));
    Variable first = state.store(empty.mutate("one".getBytes())).get();
    check(text(first).equals("one") && text(state.fetch("name").get(10, TimeUnit.SECONDS)).equals("one"), text(first));
    check(state.store(empty.mutate("late".getBytes())).get() == null, "an old version was stored");
    check(!state.expunge(empty).get(), "an old version was expunged");
    byte[] large = new byte[600 * 1000];
    Arrays.fill(large, (byte) 200);
    Variable second = state.store(first.mutate(large)).get(10, TimeUnit.SECONDS);
    check(Arrays.equals(state.fetch("name").get().value(), large), "another value");
    state.store(state.fetch("\u00fcber").get().mutate(new byte[0])).get();
    check(names(state).equals(Arrays.asList("name", "\u00fcber")), names(state));
    Future<Boolean> gone = state.expunge(second);
    check(gone.get() && gone.get() && gone.isDone() && !gone.isCancelled(), "not expunged");
    check(!state.expunge(second).get(), "expunged twice");
    check(names(state).equals(Arrays.asList("\u00fcber")), names(state));
    fails(NullPointerException.class, "", () -> state.fetch(null));
    fails(NullPointerException.class, "", () -> state.store(null));
  }

  /** Everyone adds to one number; who comes too late begins again. */
  static int race(State... states) throws Exception {
    int each = 10;
    List<Throwable> failures = Collections.synchronizedList(new ArrayList<>());
    List<Thread> threads = new ArrayList<>();
    for (State state : states) {
      Thread thread = new Thread(() -> {
        try {
          for (int done = 0; done < each; ) {
            Variable variable = state.fetch("number").get();
            int number = variable.value().length == 0 ? 0 : Integer.parseInt(text(variable));
            if (state.store(variable.mutate(String.valueOf(number + 1).getBytes())).get() != null) {
              done++;
            }
          }
        } catch (Throwable failure) {
          failures.add(failure);
        }
      });
      threads.add(thread);
      thread.start();
    }
    for (Thread thread : threads) {
      thread.join();
    }
    check(failures.isEmpty(), failures);
    // A fetch may be behind; a store that succeeds was not.
    Variable last;
    do {
      last = states[0].store(states[0].fetch("number").get()).get();
    } while (last == null);
    return Integer.parseInt(text(last));
  }

  // LevelDBState

  static void levelDbVariables() throws Exception {
    State state = new LevelDBState(directory + "/leveldb");
    hasVariables(state);
    check(race(state, state, state) == 30, "an addition was lost, or counted twice");
    Variable variable = state.fetch("number").get();
    fails(ExecutionException.class, "lock", () -> new LevelDBState(directory + "/leveldb").names().get());
    // A backlog, so that the last fetch is still queued when its state is finalized.
    for (int count = 0; count < 200; count++) {
      state.names();
    }
    Future<Variable> future = state.fetch("number");
    // In an order that Java does not choose, and twice, as it may.
    finish(state);
    check(text(future.get()).equals("30") && text(variable).equals("30"), "lost with the state");
    fails(IllegalStateException.class, "finalized", () -> state.names());
    finish(future);
    finish(future);
    finish(state);
    finish(variable);
    fails(IllegalStateException.class, "finalized", () -> variable.value());
    for (int tries = 0; ; tries++) {
      try {
        check(names(new LevelDBState(directory + "/leveldb")).equals(Arrays.asList("number", "\u00fcber")), "other names");
        return;
      } catch (ExecutionException locked) {
        check(tries < 1000 && locked.getMessage().contains("lock"), locked);
        Thread.sleep(10);
      }
    }
  }

  static void levelDbWrongDirectory() throws Exception {
    State state = new LevelDBState(directory + "/no/such");
    fails(ExecutionException.class, "IO error: " + directory + "/no/such/LOCK: No such file or directory", () -> state.fetch("x").get());
    fails(ExecutionException.class, "IO error", () -> state.names().get(1, TimeUnit.SECONDS));
  }

  /** What Java forgets is forgotten here too. */
  static void levelDbGarbage() throws Exception {
    State state = new LevelDBState(directory + "/garbage");
    byte[] value = new byte[100 * 1000];
    Variable variable = state.store(state.fetch("x").get().mutate(value)).get();
    long before = 0;
    for (int round = 0; round < 3; round++) {
      for (int count = 0; count < 1000; count++) {
        variable.mutate(value);
        state.fetch("x").get();
      }
      System.gc();
      System.runFinalization();
      before = round == 0 ? memory() : before;
    }
    // 100 MB went through each round.
    check(memory() - before < 100 * 1000, (memory() - before) + " kB more");
  }

  static long memory() throws Exception {
    for (String line : java.nio.file.Files.readAllLines(java.nio.file.Paths.get("/proc/self/status"))) {
      if (line.startsWith("RssAnon:")) {
        return Long.parseLong(line.replaceAll("\\D", ""));
      }
    }
    throw new AssertionError("no RssAnon");
  }

  // ZooKeeperState

  static void zooKeeperVariables() throws Exception {
    State state = new ZooKeeperState(servers, 10, TimeUnit.SECONDS, "/states/plain");
    hasVariables(state);
    int sum = race(state, new ZooKeeperState(servers, 10, TimeUnit.SECONDS, "/states/plain/"));
    check(sum == 20, sum);
    Variable variable = state.fetch("large").get();
    fails(ExecutionException.class, "Serialized data is too big (> 1 MB)", () -> state.store(variable.mutate(new byte[1 << 20])).get());
  }

  static void zooKeeperCredentials() throws Exception {
    byte[] secret = "user:secret".getBytes();
    State state = new ZooKeeperState(servers, 10, TimeUnit.SECONDS, "/states/owned", "digest", secret);
    Variable variable = state.store(state.fetch("x").get().mutate("mine".getBytes())).get();
    State other = new ZooKeeperState(servers, 10, TimeUnit.SECONDS, "/states/owned");
    check(text(other.fetch("x").get()).equals("mine"), "everybody may read");
    fails(ExecutionException.class, "Failed to set '/states/owned/x' in ZooKeeper: not authenticated", () -> other.store(variable).get());
    check(state.store(variable).get() != null, "its maker may write");
    fails(IllegalArgumentException.class, "Unsupported authentication scheme", () ->
        new ZooKeeperState(servers, 10, TimeUnit.SECONDS, "/states/owned", "ip", secret));
  }

  /** Nobody listens there. */
  static void zooKeeperTimeouts() throws Exception {
    State state = new ZooKeeperState("127.0.0.1:1", 10, TimeUnit.SECONDS, "/states");
    Future<Variable> future = state.fetch("x");
    fails(TimeoutException.class, "Failed to wait for future within timeout", () -> future.get(200, TimeUnit.MILLISECONDS));
    check(!future.isDone() && !future.cancel(false) && !future.isDone(), "done");
    check(!future.cancel(true) && !future.isCancelled() && future.isDone(), "cancelling is asked for, and no more");
    fails(TimeoutException.class, "", () -> future.get(200, TimeUnit.MILLISECONDS));
    Future<Iterator<String>> waiting = state.names();
    finish(state);
    fails(ExecutionException.class, "No longer managing storage", () -> waiting.get());
  }

  // Log

  static final long SOON = 300;

  static void logReadersAndWriters() throws Exception {
    String first = directory + "/log";
    Log log = new Log(1, first, Collections.emptySet());
    Log.Reader reader = new Log.Reader(log);
    Log.Writer writer = new Log.Writer(log, 10, TimeUnit.SECONDS, 3);
    Log.Position one = writer.append("one".getBytes(), 10, TimeUnit.SECONDS);
    Log.Position two = writer.append(new byte[0], 10, TimeUnit.SECONDS);
    check(one.compareTo(two) < 0 && reader.ending().equals(two), two);
    check(log.position(two.identity()).equals(two), two);
    List<Log.Entry> entries = reader.read(reader.beginning(), reader.ending(), 10, TimeUnit.SECONDS);
    check(entries.size() == 2 && new String(entries.get(0).data).equals("one"), entries);
    check(entries.get(1).position.equals(two) && entries.get(1).data.length == 0, entries);
    writer.truncate(two, 10, TimeUnit.SECONDS);
    check(reader.beginning().equals(two), reader.beginning());
    fails(Log.OperationFailedException.class, "Bad read range (truncated position)", () -> reader.read(one, two, 1, TimeUnit.SECONDS));
    fails(Log.OperationFailedException.class, "Bad read range (to < from)", () -> reader.read(two, one, 1, TimeUnit.SECONDS));
    Log.Position far = new Log.Position(1000);
    fails(Log.OperationFailedException.class, "Bad read range (past end of log)", () -> reader.read(two, far, 1, TimeUnit.SECONDS));

    Log.Writer successor = new Log.Writer(log, 10, TimeUnit.SECONDS, 3);
    fails(Log.WriterFailedException.class, "Exclusive write promise lost", () -> writer.append(new byte[1], 10, TimeUnit.SECONDS));
    fails(Log.WriterFailedException.class, "Exclusive write promise lost", () -> writer.truncate(two, 10, TimeUnit.SECONDS));
    successor.append(new byte[1], 10, TimeUnit.SECONDS);
    Log.Writer never = new Log.Writer(log, 10, TimeUnit.SECONDS, 0);
    fails(Log.WriterFailedException.class, "No election has been performed", () -> never.append(new byte[1], 10, TimeUnit.SECONDS));

    finish(log);
    check(reader.ending().compareTo(two) > 0, "the reader keeps its log");
    finish(writer);
    finish(reader);
    fails(IllegalStateException.class, "finalized", () -> reader.ending());
    fails(IllegalStateException.class, "finalized", () -> new Log.Reader(log));
  }

  /** A replica that nobody has initialized never votes. */
  static void logTimeouts() throws Exception {
    Log log = new Log(1, directory + "/empty", Collections.emptySet());
    Log.Reader reader = new Log.Reader(log);
    Log.Writer writer = new Log.Writer(log, SOON, TimeUnit.MILLISECONDS, 2);
    Log.Position zero = new Log.Position(0);
    fails(TimeoutException.class, "Timed out while attempting to read", () -> reader.read(zero, zero, SOON, TimeUnit.MILLISECONDS));
    fails(Log.WriterFailedException.class, "No election", () -> writer.append(new byte[1], SOON, TimeUnit.MILLISECONDS));
  }

  static void logMistakes() throws Exception {
    fails(IllegalArgumentException.class, "127.0.0.1:***", () -> new Log(1, directory + "/x", "127.0.0.1:x", 10, TimeUnit.SECONDS, "/x"));
    fails(IllegalArgumentException.class, "127.0.0.1:***", () -> new LogState("127.0.0.1:x", 10, TimeUnit.SECONDS, "/x", 1, directory + "/x", 3));
    fails(IllegalArgumentException.class, "127.0.0.1:***", () -> new ZooKeeperState("127.0.0.1:x", 10, TimeUnit.SECONDS, "/x"));
    fails(IllegalArgumentException.class, "quorum", () -> new Log(0, directory + "/x", Collections.emptySet()));
    fails(IllegalArgumentException.class, "Failed to parse 'x'", () -> new Log(1, directory + "/x", Collections.singleton("x")));
    java.nio.file.Files.write(java.nio.file.Paths.get(directory, "file"), new byte[1]);
    fails(IllegalStateException.class, directory + "/file", () -> new Log(1, directory + "/file", Collections.emptySet()));
    fails(NullPointerException.class, "", () -> new Log(1, null, Collections.emptySet()));
  }

  /** LIBPROCESS_PORT is fixed: a driver and a log have one port, as firewalls expect. */
  static void logBesideADriver() throws Exception {
    Scheduler scheduler = (Scheduler) java.lang.reflect.Proxy.newProxyInstance(
        States.class.getClassLoader(), new Class<?>[] {Scheduler.class}, (proxy, method, arguments) -> null);
    Protos.FrameworkInfo framework = Protos.FrameworkInfo.newBuilder().setUser("").setName("states").build();
    MesosSchedulerDriver driver = new MesosSchedulerDriver(scheduler, framework, "127.0.0.1:1");
    check(driver.start() == Protos.Status.DRIVER_RUNNING, "not started");
    Log log = new Log(1, directory + "/replica-0", Collections.emptySet());
    new Log.Writer(log, 10, TimeUnit.SECONDS, 3).append(new byte[1], 10, TimeUnit.SECONDS);
    driver.stop();
  }

  /** Three replicas that find each other in ZooKeeper; two have to agree. */
  static void replicasAgree() throws Exception {
    State[] states = new State[3];
    for (int replica = 0; replica < 3; replica++) {
      states[replica] = new LogState(servers, 10, TimeUnit.SECONDS, "/replicas", 2, directory + "/replica-" + replica, replica);
    }
    hasVariables(states[0]);
    check(names(states[1]).equals(Arrays.asList("\u00fcber")), names(states[1]));
    // What is begun when another becomes the writer may be stored, and not said to be.
    int sum = race(states[0], states[1]);
    check(sum >= 20, sum);
    finish(states[0]);
    check(text(states[2].fetch("number").get()).equals(String.valueOf(sum)), "the third has another number");
  }
}
