import com.mesosphere.mesos.rx.java.SinkOperations;
import com.mesosphere.mesos.rx.java.protobuf.ProtobufMesosClientBuilder;
import com.mesosphere.mesos.rx.java.protobuf.SchedulerCalls;
import com.mesosphere.mesos.rx.java.util.UserAgentEntries;
import java.net.URI;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import org.apache.mesos.v1.Protos.FrameworkID;
import org.apache.mesos.v1.Protos.Offer;
import org.apache.mesos.v1.Protos.TaskInfo;
import org.apache.mesos.v1.Protos.TaskStatus;
import org.apache.mesos.v1.Protos.Value;
import org.apache.mesos.v1.scheduler.Protos.Call;
import org.apache.mesos.v1.scheduler.Protos.Event;

/**
 * A scheduler on mesos-rxjava that runs each command as a task of one CPU and prints every update.
 *
 * <pre>java RxBatch URL FRAMEWORK_ID [COMMAND...]</pre>
 */
public final class RxBatch {
  private final FrameworkID id;
  private final List<String> commands;
  private int launched;

  private RxBatch(String id, List<String> commands) {
    this.id = FrameworkID.newBuilder().setValue(id).build();
    this.commands = commands;
  }

  public static void main(String[] given) throws Throwable {
    RxBatch batch = new RxBatch(given[1], List.of(given).subList(2, given.length));
    Call.Builder subscribe = batch.call(Call.Type.SUBSCRIBE);
    subscribe.getSubscribeBuilder().getFrameworkInfoBuilder()
        .setId(batch.id).setName(given[1]).setUser(System.getProperty("user.name")).setFailoverTimeout(3600);
    ProtobufMesosClientBuilder.schedulerUsingProtos()
        .mesosUri(URI.create(given[0]))
        .applicationUserAgentEntry(UserAgentEntries.literal("batch", "1"))
        .subscribe(subscribe.build())
        .processStream(events -> events.flatMapIterable(batch::answers).map(call -> Optional.of(SinkOperations.create(call))))
        .build().openStream().await();
  }

  private Call.Builder call(Call.Type type) {
    return Call.newBuilder().setType(type).setFrameworkId(id);
  }

  private List<Call> answers(Event event) {
    List<Call> calls = new ArrayList<>();
    if (event.hasSubscribed()) {
      calls.add(call(Call.Type.RECONCILE).setReconcile(Call.Reconcile.getDefaultInstance()).build());
    }
    event.getOffers().getOffersList().forEach(offer -> calls.add(fill(offer)));
    if (event.hasUpdate()) {
      TaskStatus status = event.getUpdate().getStatus();
      System.out.println("task " + status.getTaskId().getValue() + " is " + status.getState());
      if (status.hasUuid()) {
        calls.add(SchedulerCalls.ackUpdate(id, status.getUuid(), status.getAgentId(), status.getTaskId()));
      }
    }
    return calls;
  }

  private Call fill(Offer offer) {
    double cpus = offer.getResourcesList().stream().filter(r -> r.getName().equals("cpus")).mapToDouble(r -> r.getScalar().getValue()).sum();
    Call.Builder call = call(Call.Type.ACCEPT);
    Call.Accept.Builder accept = call.getAcceptBuilder().addOfferIds(offer.getId());
    accept.getFiltersBuilder().setRefuseSeconds(0);
    for (; cpus >= 1 && launched < commands.size(); cpus--, launched++) {
      TaskInfo.Builder task = accept.addOperationsBuilder().setType(Offer.Operation.Type.LAUNCH).getLaunchBuilder().addTaskInfosBuilder();
      task.setName("command").setAgentId(offer.getAgentId()).getTaskIdBuilder().setValue(String.valueOf(launched));
      task.getCommandBuilder().setValue(commands.get(launched));
      task.addResourcesBuilder().setName("cpus").setType(Value.Type.SCALAR).getScalarBuilder().setValue(1);
      task.addResourcesBuilder().setName("mem").setType(Value.Type.SCALAR).getScalarBuilder().setValue(32);
    }
    return call.build();
  }
}
