import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;

import org.apache.mesos.MesosSchedulerDriver;
import org.apache.mesos.Protos.Credential;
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
 * A scheduler on libmesos.so, steered by lines on standard input: the name of a driver's method and its arguments.
 *
 * <pre>java SteeredScheduler MASTER FRAMEWORK_INFO IMPLICIT_ACKNOWLEDGEMENTS [CREDENTIAL]</pre>
 *
 * An argument is {@code Type:base64}, a list {@code [Type:base64,Type:base64]}, {@code bytes:base64}, {@code String:text} or
 * {@code boolean:true}. Each callback and each result is a line of JSON on standard output. The method "throw" lets the next
 * callback throw.
 */
public final class SteeredScheduler implements Scheduler {
  private volatile boolean throwing;

  static synchronized void tell(String event, Object... fields) {
    StringBuilder line = new StringBuilder("{\"event\": \"" + event + "\"");
    for (int i = 0; i < fields.length; i += 2) {
      line.append(", \"").append(fields[i]).append("\": ").append(json(fields[i + 1]));
    }
    System.out.println(line.append("}"));
    System.out.flush();
  }

  private static String json(Object value) {
    if (value instanceof Integer) {
      return value.toString();
    }
    if (value instanceof List) {
      List<String> parts = new ArrayList<>();
      for (Object element : (List<?>) value) {
        parts.add(json(element));
      }
      return "[" + String.join(", ", parts) + "]";
    }
    return "\"" + Base64.getEncoder().encodeToString(bytes(value)) + "\"";
  }

  /** Of a string, of bytes, or of a message, whose library may be renamed in the jar. */
  private static byte[] bytes(Object value) {
    try {
      return value instanceof String ? ((String) value).getBytes("UTF-8")
          : value instanceof byte[] ? (byte[]) value : (byte[]) value.getClass().getMethod("toByteArray").invoke(value);
    } catch (ReflectiveOperationException | java.io.IOException e) {
      throw new IllegalStateException(e);
    }
  }

  static Object argument(String text) throws ReflectiveOperationException {
    if (text.startsWith("[")) {
      List<Object> list = new ArrayList<>();
      for (String part : text.substring(1, text.length() - 1).split(",")) {
        if (!part.isEmpty()) {
          list.add(argument(part));
        }
      }
      return list;
    }
    String type = text.substring(0, text.indexOf(':'));
    String value = text.substring(type.length() + 1);
    switch (type) {
      case "boolean": return Boolean.valueOf(value);
      case "String": return value;
      case "null": return null;
      case "bytes": return Base64.getDecoder().decode(value);
      default:
        Class<?> message = Class.forName("org.apache.mesos." + (type.contains("Protos") ? type : "Protos$" + type));
        return message.getMethod("parseFrom", byte[].class).invoke(null, (Object) Base64.getDecoder().decode(value));
    }
  }

  private static boolean fits(Class<?> parameter, Object argument) {
    return argument == null ? !parameter.isPrimitive()
        : parameter == boolean.class ? argument instanceof Boolean : parameter.isInstance(argument);
  }

  static Object call(Object target, String name, Object[] arguments) throws ReflectiveOperationException {
    next:
    for (Method method : target.getClass().getMethods()) {
      Class<?>[] parameters = method.getParameterTypes();
      if (!method.getName().equals(name) || parameters.length != arguments.length) {
        continue;
      }
      for (int i = 0; i < parameters.length; i++) {
        if (!fits(parameters[i], arguments[i])) {
          continue next;
        }
      }
      return method.invoke(target, arguments);
    }
    throw new NoSuchMethodException(name);
  }

  /** By reflection where jars before 0.22 have no such constructor. */
  private MesosSchedulerDriver driver(FrameworkInfo framework, String master, boolean implicit, Credential credential)
      throws ReflectiveOperationException {
    if (implicit) {
      return credential == null
          ? new MesosSchedulerDriver(this, framework, master) : new MesosSchedulerDriver(this, framework, master, credential);
    }
    Class<MesosSchedulerDriver> type = MesosSchedulerDriver.class;
    return credential == null
        ? type.getConstructor(Scheduler.class, FrameworkInfo.class, String.class, boolean.class)
            .newInstance(this, framework, master, false)
        : type.getConstructor(Scheduler.class, FrameworkInfo.class, String.class, boolean.class, Credential.class)
            .newInstance(this, framework, master, false, credential);
  }

  public static void main(String[] given) throws Exception {
    SteeredScheduler scheduler = new SteeredScheduler();
    FrameworkInfo framework = FrameworkInfo.parseFrom(Base64.getDecoder().decode(given[1]));
    boolean implicit = given[2].equals("1");
    Credential credential = given.length < 4 ? null : Credential.parseFrom(Base64.getDecoder().decode(given[3]));
    MesosSchedulerDriver driver = scheduler.driver(framework, given[0], implicit, credential);
    BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, "UTF-8"));
    for (String line = lines.readLine(); line != null; line = lines.readLine()) {
      String[] words = line.split(" ");
      if (words[0].equals("throw")) {
        scheduler.throwing = true;
        tell("called", "call", words[0], "status", 0);
        continue;
      }
      Object[] arguments = new Object[words.length - 1];
      for (int i = 0; i < arguments.length; i++) {
        arguments[i] = argument(words[i + 1]);
      }
      try {
        Object status = call(driver, words[0], arguments);
        tell("called", "call", words[0], "status", (Integer) status.getClass().getMethod("getNumber").invoke(status));
      } catch (InvocationTargetException e) {
        tell("called", "call", words[0], "exception", e.getCause().toString());
      }
    }
  }

  private void heard(String event, Object... fields) {
    tell(event, fields);
    if (throwing) {
      throw new IllegalArgumentException("thrown by " + event);
    }
  }

  @Override public void registered(SchedulerDriver driver, FrameworkID id, MasterInfo master) {
    heard("registered", "framework_id", id, "master", master);
  }

  @Override public void reregistered(SchedulerDriver driver, MasterInfo master) {
    heard("reregistered", "master", master);
  }

  @Override public void disconnected(SchedulerDriver driver) {
    heard("disconnected");
  }

  @Override public void resourceOffers(SchedulerDriver driver, List<Offer> offers) {
    heard("offers", "offers", offers);
  }

  @Override public void offerRescinded(SchedulerDriver driver, OfferID offer) {
    heard("rescinded", "offer_id", offer);
  }

  @Override public void statusUpdate(SchedulerDriver driver, TaskStatus status) {
    heard("update", "status", status);
  }

  @Override public void frameworkMessage(SchedulerDriver driver, ExecutorID executor, SlaveID agent, byte[] data) {
    heard("message", "executor_id", executor, "slave_id", agent, "data", data);
  }

  @Override public void slaveLost(SchedulerDriver driver, SlaveID agent) {
    heard("slave_lost", "slave_id", agent);
  }

  @Override public void executorLost(SchedulerDriver driver, ExecutorID executor, SlaveID agent, int status) {
    heard("executor_lost", "executor_id", executor, "slave_id", agent, "status", status);
  }

  @Override public void error(SchedulerDriver driver, String message) {
    heard("error", "message", message);
  }
}
