//! What is loaded into the process.

use proto::mesos::Modules;
use stout::flags::TextMessage;

stout::flags! {
    /// What is loaded into the process.
    pub struct OperationFlags {
        /// Modules to use, as JSON or a JSON file (protobuf message `Modules`). Cannot be
        /// used with `--modules_dir`. Each module is either built in, or its `file` is a
        /// plug-in program (see docs/plugins.md). C++ libraries cannot be loaded.
        modules: Option<TextMessage<Modules>>, Implemented, extension daemon::extensions::modules;
        /// Directory of JSON files in the format of `--modules`, loaded in alphabetical
        /// order. Cannot be used with `--modules`.
        modules_dir: Option<String>, Implemented, extension daemon::extensions::modules_dir;
        /// Comma-separated list of hook modules from `--modules`, in the order in which
        /// they are called. Each is a plug-in program, `com_criteo_mesos_CommandHook` or
        /// `com_mesosphere_dcos_RemoverHook`.
        hooks: Option<String>, Implemented;
        /// Enable memory profiling, which needs a memory allocator that supports it.
        memory_profiling: bool = false, WithoutEffect("memory profiling is not built in"), since Apache(6);
    }
}
