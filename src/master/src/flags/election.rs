//! How the leader is chosen.

use stout::Duration;
use stout::flags::{Context, FlagValue, SecurePathOrValue};

stout::flags! {
    /// How the leader is chosen among masters. Without any of these a master leads alone.
    pub struct ElectionFlags {
        /// ZooKeeper URL for leader election. If it is not set, this master runs
        /// standalone. One of:
        ///   `zk://host1:port1,host2:port2,.../path`
        ///   `zk://user:password@host1:port1,host2:port2,.../path`
        ///   `file:///path/to/file` that contains such a URL
        zk: Option<SecurePathOrValue>, Implemented;
        /// ZooKeeper session timeout. The session expires if ZooKeeper has no contact
        /// with this daemon for this long.
        zk_session_timeout: Duration = Duration::from_secs(10), Implemented;
        /// Action when the master loses leadership: `exit`, so that its supervisor
        /// restarts it, or `recontend`, which stops serving, discards its in-memory state
        /// and rejoins the election in the same process.
        on_lost_leadership: OnLostLeadership = OnLostLeadership::Exit, Implemented, since Own;
        /// Time that the master's core may spend on one call. After it, `/health` fails,
        /// and the master gives up leadership and exits. At least 1secs.
        max_stall_time: Duration = Duration::from_mins(5), Implemented, check at_least_one_second, since Own;
        /// Module to use for leader election instead of ZooKeeper. Requires
        /// `--master_detector`.
        master_contender: Option<String>, DefaultOnly;
        /// Module to use for leader detection instead of ZooKeeper. Requires
        /// `--master_contender`.
        master_detector: Option<String>, DefaultOnly;
    }
}

fn at_least_one_second(time: &Duration) -> Result<(), String> {
    if *time < Duration::from_secs(1) {
        return Err("Expected `--max_stall_time` to be at least 1secs".to_owned());
    }
    Ok(())
}

/// What a leader does that leads no longer; a flag that upstream does not have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum OnLostLeadership {
    /// Exits with status 1.
    #[default]
    Exit,
    /// Begins anew in the same process.
    Recontend,
}

impl FlagValue for OnLostLeadership {
    fn parse(text: &str, _: &mut Context<'_>) -> Result<Self, String> {
        match text {
            "exit" => Ok(Self::Exit),
            "recontend" => Ok(Self::Recontend),
            _ => Err("Expecting 'exit' or 'recontend'".to_owned()),
        }
    }

    fn stringify(&self) -> String {
        match self {
            Self::Exit => "exit".to_owned(),
            Self::Recontend => "recontend".to_owned(),
        }
    }
}
