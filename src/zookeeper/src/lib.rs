//! Who leads, by ZooKeeper: groups of members, contending for leadership, and finding the leader.
//!
//! * [`url`] reads `zk://user:password@host:port,.../path`.
//! * [`membership`]: a child of the group's node and its sequence number; [`machine`]: what a group does when a
//!   session begins, breaks or expires, as a state machine without I/O; [`group`]: the task that feeds it, with
//!   [`session`] carrying its operations out.
//! * [`client`] speaks with the servers.
//! * [`contender`]: a candidate for leadership; [`leader`]: which member leads and what that changes, without I/O;
//!   [`detector`]: who follows that, for `zk://`, `file://` and `host:port` alike.
//! * [`payload`]: how a master describes itself in its node, in the three forms that were ever used.
//! * [`nodes`]: plain nodes that keep data below a path.
//! * [`replicas`]: the replicas of the replicated log find each other below the masters' path.
//! * [`quorum`]: the quorum that the latest leader recorded there.
//!
//! Does not answer for what a program does when it leads or stops to lead.
//!
//! Upstream: src/zookeeper, src/master/contender, src/master/detector.

pub mod candidates;
pub mod client;
pub mod contender;
pub mod detector;
pub mod group;
pub mod leader;
pub mod machine;
pub mod membership;
pub mod nodes;
pub mod payload;
pub mod quorum;
pub mod replicas;
pub mod session;
pub mod url;

pub use contender::{Candidacy, Contender};
pub use detector::{DetectorError, MasterDetector};
pub use group::{Group, GroupError, Joined};
pub use membership::{Members, Membership};
pub use quorum::QuorumRecord;
pub use replicas::ReplicaGroup;
pub use url::{Url, UrlError};

/// How long ZooKeeper is asked to keep a session that it does not hear from.
pub const SESSION_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(10);
