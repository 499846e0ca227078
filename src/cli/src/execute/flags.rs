//! The flags of `mesos-execute`.

use proto::mesos::v1::{CapabilityInfo, RLimitInfo, TaskGroupInfo, TaskInfo};
use stout::Duration;
use stout::flags::{JsonMessage, JsonObject, Strings};

stout::flags! {
    /// All flags of `mesos-execute`.
    pub struct ExecuteFlags {
        /// Prints this help message
        help: bool = false, Implemented;
        /// Master to connect to: `host:port`, `zk://host1:port1,.../path`, or
        /// `file:///path/to/file` that contains such a value.
        master: String, Implemented;
        /// Task to run instead of --name and --command: a v1 `TaskInfo` as JSON,
        /// `file:///path/to/file` or `/path/to/file`. Its `agent_id` is filled in.
        task: Option<JsonMessage<TaskInfo>>, Implemented;
        /// Task group to run under the default executor: a v1 `TaskGroupInfo` as JSON,
        /// `file:///path/to/file` or `/path/to/file`.
        task_group: Option<JsonMessage<TaskGroupInfo>>, Implemented;
        /// Name and ID of the task.
        name: Option<String>, Implemented;
        /// Run --command in a shell.
        shell: bool = true, Implemented;
        /// Command to run.
        command: Option<String>, Implemented;
        /// Environment variables of the command, as a JSON object or
        /// `file:///path/to/file`.
        env: Option<JsonObject>, Implemented;
        /// Resources that the task requests.
        resources: String = "cpus:1;mem:128", Implemented;
        /// Path of the `hadoop` script, for --package.
        hadoop: String = "hadoop", Implemented;
        /// `host:port` of the HDFS name node from which the task fetches --package.
        hdfs: String = "localhost:9000", Implemented;
        /// A file to upload to `/USER/FILE` in the default file system of --hadoop, and to fetch
        /// into the sandbox.
        package: Option<String>, Implemented;
        /// Let --package overwrite an existing file in HDFS.
        overwrite: bool = false, Implemented;
        /// Enable checkpointing, so that the task survives a restart of its agent.
        checkpoint: bool = false, Implemented;
        /// Name of an appc image. Only Apache Mesos agents can run appc images.
        appc_image: Option<String>, Implemented;
        /// A Docker image: `name` or `name:tag`.
        docker_image: Option<String>, Implemented;
        /// Comma-separated list of additional framework capabilities. Only GPU_RESOURCES
        /// can be added. RESERVATION_REFINEMENT, TASK_KILLING_STATE and
        /// REVOCABLE_RESOURCES are always set, and PARTITION_AWARE unless
        /// --no-partition_aware is used.
        framework_capabilities: Option<Strings>, Implemented;
        /// Containerizer to use: `mesos` or `docker`.
        containerizer: String = "mesos", Implemented;
        /// Linux capabilities of the command, as a JSON `CapabilityInfo` such as
        /// {"capabilities": ["NET_RAW"]}.
        effective_capabilities: Option<JsonMessage<CapabilityInfo>>, Implemented;
        /// Upper bound on the Linux capabilities of the command, as a JSON
        /// `CapabilityInfo`.
        bounding_capabilities: Option<JsonMessage<CapabilityInfo>>, Implemented;
        /// Resource limits of the command: an `RLimitInfo` in JSON, like
        /// {"rlimits": [{"type": "RLMT_CPU", "soft": 1, "hard": 1}]}. A limit
        /// without values is unlimited.
        rlimits: Option<JsonMessage<RLimitInfo>>, Implemented;
        /// The framework's role.
        role: String = "*", Implemented;
        /// Kill the task this long after it reaches TASK_RUNNING.
        kill_after: Option<Duration>, Implemented;
        /// Comma-separated list of networks for the container to join.
        networks: Option<String>, Implemented;
        /// The framework's principal.
        principal: Option<String>, Implemented;
        /// Secret for --principal, or `file:///path/to/file`, which keeps the
        /// secret out of the process list.
        secret: Option<String>, Implemented;
        /// Volumes of the container, as a JSON array of `Volume` or
        /// `file:///path/to/file`.
        volumes: Option<String>, Implemented;
        /// Encoding of calls and events: `json` or `protobuf`.
        content_type: String = "protobuf", Implemented;
        /// Attach a terminal to the task.
        tty: bool = false, Implemented;
        /// Subscribe with the capability PARTITION_AWARE.
        partition_aware: bool = true, Implemented;
        /// Exit with the status of the task, or of a group's failed task: 128 + N after
        /// signal N, and 1 if it did not finish for another reason. By default the exit
        /// status is 0 regardless of the task's result.
        task_exit_status: bool = false, Implemented;
    }
}
