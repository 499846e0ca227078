import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.flink.api.java.DataSet;
import org.apache.flink.api.java.ExecutionEnvironment;

/**
 * A Flink job that prints the sum of 1 to 1,000,000.
 *
 * <pre>flink run -c FlinkSum JAR DIRECTORY</pre>
 *
 * Halfway a task manager makes the file DIRECTORY/PID and waits until there is a file DIRECTORY/release.
 */
public final class FlinkSum {
  public static void main(String[] given) throws Exception {
    String directory = given[0];
    DataSet<Long> numbers = ExecutionEnvironment.getExecutionEnvironment().generateSequence(1, 1_000_000).map(number -> {
      if (number == 500_000) {
        Files.writeString(Path.of(directory, String.valueOf(ProcessHandle.current().pid())), "");
        while (!Files.exists(Path.of(directory, "release"))) {
          Thread.sleep(100);
        }
      }
      return number;
    }).returns(Long.class);
    System.out.println("sum " + numbers.rebalance().reduce(Long::sum).collect().get(0));
  }
}
