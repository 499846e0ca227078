//! The flags of `mesos-execute`.

use proto::mesos::v1::{CapabilityInfo, RLimitInfo, TaskGroupInfo, TaskInfo};
use stout::Duration;
use stout::flags::{JsonMessage, JsonObject, Strings};

stout::flags! {
    /// All flags of `mesos-execute`.
    pub struct ExecuteFlags {
        /// Prints this help message
        help: bool = false, Implemented;
        /// The Mesos master: `host:port`, `zk://host1:port1,.../path`, or
        /// `file:///path/to/file` with one of these in it.
        master: String, Implemented;
        /// A `TaskInfo` in JSON (as in mesos/v1/mesos.proto), or the file that
        /// has it: `file:///path/to/file` or `/path/to/file`. Its `agent_id` is
        /// filled in. Instead of --name, --command and so on.
        task: Option<JsonMessage<TaskInfo>>, Implemented;
        /// A `TaskGroupInfo` in JSON, given like --task. Its tasks run under the
        /// default executor.
        task_group: Option<JsonMessage<TaskGroupInfo>>, Implemented;
        /// The name of the task, and its id.
        name: Option<String>, Implemented;
        /// Whether the command is given to a shell.
        shell: bool = true, Implemented;
        /// The command to run.
        command: Option<String>, Implemented;
        /// Environment variables of the command: a JSON object of names and
        /// values, or `file:///path/to/file` with such an object in it.
        env: Option<JsonObject>, Implemented;
        /// What the task needs.
        resources: String = "cpus:1;mem:128", Implemented;
        /// Where the 'hadoop' script is, for --package.
        hadoop: String = "hadoop", DefaultOnly;
        /// Address of the HDFS name node, for --package.
        hdfs: String = "localhost:9000", DefaultOnly;
        /// A file to upload to HDFS and fetch into the sandbox.
        package: Option<String>, DefaultOnly;
        /// Whether --package may replace what is in HDFS.
        overwrite: bool = false, DefaultOnly;
        /// Whether the framework asks for checkpointing: then the task survives
        /// a restart of its agent.
        checkpoint: bool = false, Implemented;
        /// The name of an Appc image.
        appc_image: Option<String>, Implemented;
        /// A Docker image: `name` or `name:tag`.
        docker_image: Option<String>, Implemented;
        /// Capabilities of the framework besides those that are always there
        /// (RESERVATION_REFINEMENT, TASK_KILLING_STATE, REVOCABLE_RESOURCES, and
        /// PARTITION_AWARE unless --no-partition_aware), separated by commas.
        /// Only GPU_RESOURCES can be added.
        framework_capabilities: Option<Strings>, Implemented;
        /// What runs the container: `mesos` or `docker`.
        containerizer: String = "mesos", Implemented;
        /// The capabilities that the command gets: a `CapabilityInfo` in JSON,
        /// like {"capabilities": ["NET_RAW"]}.
        effective_capabilities: Option<JsonMessage<CapabilityInfo>>, Implemented;
        /// The capabilities that the command may ever have: a `CapabilityInfo`
        /// in JSON.
        bounding_capabilities: Option<JsonMessage<CapabilityInfo>>, Implemented;
        /// Resource limits of the command: an `RLimitInfo` in JSON, like
        /// {"rlimits": [{"type": "RLMT_CPU", "soft": 1, "hard": 1}]}. A limit
        /// without values is unlimited.
        rlimits: Option<JsonMessage<RLimitInfo>>, Implemented;
        /// The framework's role.
        role: String = "*", Implemented;
        /// How long after TASK_RUNNING the task is killed.
        kill_after: Option<Duration>, Implemented;
        /// Networks that the container joins, separated by commas.
        networks: Option<String>, Implemented;
        /// The framework's principal.
        principal: Option<String>, Implemented;
        /// The secret of the principal.
        secret: Option<String>, Implemented;
        /// Volumes of the container: an array of `Volume` in JSON, or
        /// `file:///path/to/file` with one in it.
        volumes: Option<String>, Implemented;
        /// How calls and events are written: `json` or `protobuf`.
        content_type: String = "protobuf", Implemented;
        /// Whether the task gets a terminal.
        tty: bool = false, Implemented;
        /// Whether the framework knows about partitions.
        partition_aware: bool = true, Implemented;
        /// Exit with the status of the task (of a group: of the task that failed):
        /// 128 + N after signal N, 1 if it did not finish for another reason.
        /// Without it the status is 0 however the task ends.
        task_exit_status: bool = false, Implemented;
    }
}
