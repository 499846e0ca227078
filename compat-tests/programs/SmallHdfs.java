import java.io.File;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.hdfs.MiniDFSCluster;

/** Runs a name node on the given port, and one data node, with their files in the working directory. */
public class SmallHdfs {
  public static void main(String[] arguments) throws Exception {
    Configuration configuration = new Configuration();
    new MiniDFSCluster.Builder(configuration, new File("data").getAbsoluteFile())
        .nameNodePort(Integer.parseInt(arguments[0]))
        .build();
    System.out.println("HDFS is ready");
    Thread.currentThread().join();
  }
}
