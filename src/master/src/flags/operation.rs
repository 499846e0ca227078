//! What is shown and remembered.

use proto::mesos::Modules;
use stout::flags::TextMessage;

stout::flags! {
    /// What operators see, what is remembered, and what is loaded into the process.
    pub struct OperationFlags {
        /// Display name of the cluster, shown in the web UI.
        cluster: Option<String>, Implemented;
        /// Directory with the files of a web UI. If it has no `index.html`, the built-in
        /// UI is served.
        webui_dir: String = "/usr/share/mesos/webui", Implemented;
        /// Maximum number of completed frameworks to keep in memory.
        max_completed_frameworks: usize = 50usize, Implemented;
        /// Maximum number of completed tasks per framework to keep in memory.
        max_completed_tasks_per_framework: usize = 1000usize, Implemented;
        /// Maximum number of unreachable tasks per framework to keep in memory.
        max_unreachable_tasks_per_framework: usize = 1000usize, Implemented;
        /// Maximum number of subscribers to the operator event stream. Above this limit,
        /// the oldest subscriber is disconnected.
        max_operator_event_stream_subscribers: usize = 1000usize, Implemented, since Apache(8);
        /// Publish metrics for each framework. Disable this to reduce the number of
        /// metrics in clusters with many frameworks.
        publish_per_framework_metrics: bool = true, Implemented, since Apache(8);
        /// Enable memory profiling, which needs a memory allocator that supports it.
        memory_profiling: bool = false, WithoutEffect("memory profiling is not built in"), since Apache(6);
        /// Modules to load, as JSON or a JSON file (protobuf message `Modules`). Cannot
        /// be used with `--modules_dir`. Each module is either built in, or its `file` is
        /// a plug-in program (see docs/plugins.md). C++ libraries cannot be loaded.
        modules: Option<TextMessage<Modules>>, Implemented, extension daemon::extensions::modules;
        /// Directory of JSON files in the format of `--modules`, loaded in alphabetical
        /// order. Cannot be used with `--modules`.
        modules_dir: Option<String>, Implemented, extension daemon::extensions::modules_dir;
        /// Comma-separated list of hook modules from `--modules`, which are called in
        /// this order when a task is launched or an agent is lost.
        hooks: Option<String>, Implemented;
    }
}
