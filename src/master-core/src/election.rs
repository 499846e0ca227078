//! What the outcome of an election means for this master: follow, lead, contend again, or step down.

use proto::json::{Json as _, Sorted};
use proto::mesos::{DomainInfo, MasterInfo};

use crate::{Config, Event, Master, Now};

/// What a master does because of the election.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Nothing but to tell readers.
    Follow,
    /// Begin to lead.
    Lead,
    /// Go on leading.
    Stay,
    /// Enter the contest again.
    Contend,
    /// It led and may lead no longer.
    Lost(String),
    /// It cannot take part.
    Exit(String),
}

/// What this master is in the election.
#[derive(Debug)]
pub struct Standing {
    own: MasterInfo,
    leads: bool,
}

impl Standing {
    /// A master that follows.
    pub fn new(own: MasterInfo) -> Standing {
        Standing { own, leads: false }
    }

    /// The detector named somebody, or nobody.
    pub fn detected(&mut self, leader: Option<&MasterInfo>) -> Step {
        let led = std::mem::replace(&mut self.leads, leader == Some(&self.own));
        match leader {
            Some(_) if self.leads && led => Step::Stay,
            Some(_) if self.leads => Step::Lead,
            Some(_) if led => Step::Lost(
                "Conceded leadership to another master... committing suicide!".to_owned(),
            ),
            Some(leader) => match other_region(leader, &self.own) {
                Some(reason) => Step::Exit(reason),
                None => Step::Follow,
            },
            None if led => Step::Lost(
                "Lost leadership after indecisive election... committing suicide!".to_owned(),
            ),
            None => Step::Follow,
        }
    }

    /// The place among the candidates is lost.
    pub fn lost_candidacy(&mut self) -> Step {
        if std::mem::take(&mut self.leads) {
            Step::Lost("Lost candidacy as a leader... committing suicide!".to_owned())
        } else {
            Step::Contend
        }
    }
}

/// All masters of a cluster must be in one region.
fn other_region(leader: &MasterInfo, own: &MasterInfo) -> Option<String> {
    let region = |domain: &DomainInfo| {
        domain
            .fault_domain
            .as_ref()
            .map(|domain| domain.region.clone())
    };
    let (theirs, ours) = (leader.domain.as_ref()?, own.domain.as_ref()?);
    if region(theirs)? == region(ours)? {
        return None;
    }
    let text = |domain: &DomainInfo| {
        let mut text = String::new();
        Sorted(domain).write(&mut text);
        text
    };
    Some(format!(
        "Leading master uses domain {}; this master is configured to use domain {}; all masters in the same cluster must \
         use the same region",
        text(theirs),
        text(ours)
    ))
}

impl Master {
    /// The follower that replaces this master after it lost leadership. Only reloaded settings carry over.
    ///
    /// `config` must have a new master ID, so that the IDs that it generates are new, too.
    pub fn successor(&self, mut config: Config, now: Now) -> Master {
        config.rate_limits = self.rate_limits().clone();
        if !self.authorizer().is_delegated() {
            config.authorizer = self.authorizer().clone();
        }
        let mut successor = Master::new(config, now.wall);
        // Reports of this master's pings may still be queued.
        successor.next_observer = self.next_observer;
        successor.waiting = self.waiting.successor();
        successor.take(now, Event::Whitelist(self.whitelist().cloned()));
        successor.settle(now);
        successor
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::mesos::domain_info::FaultDomain;
    use proto::mesos::domain_info::fault_domain::{RegionInfo, ZoneInfo};

    fn master(id: &str) -> MasterInfo {
        MasterInfo {
            id: id.to_owned(),
            ip: 1,
            port: 5050,
            ..MasterInfo::default()
        }
    }

    fn in_region(id: &str, region: &str) -> MasterInfo {
        let fault_domain = FaultDomain {
            region: RegionInfo {
                name: region.to_owned(),
            },
            zone: ZoneInfo {
                name: "z".to_owned(),
            },
        };
        MasterInfo {
            domain: Some(DomainInfo {
                fault_domain: Some(fault_domain),
            }),
            ..master(id)
        }
    }

    #[test]
    fn who_is_named_leads_and_stays_so_when_named_again() {
        let mut standing = Standing::new(master("a"));
        assert_eq!(standing.detected(None), Step::Follow);
        assert_eq!(standing.detected(Some(&master("b"))), Step::Follow);
        assert_eq!(standing.detected(Some(&master("a"))), Step::Lead);
        assert_eq!(standing.detected(Some(&master("a"))), Step::Stay);
    }

    // upstream: MasterZooKeeperTest.LostZooKeeperCluster
    #[test]
    fn a_leader_that_is_a_leader_no_longer_gives_up_with_the_reason() {
        let texts = |event: fn(&mut Standing) -> Step| {
            let mut standing = Standing::new(master("a"));
            standing.detected(Some(&master("a")));
            event(&mut standing)
        };
        let lost = |text: &str| Step::Lost(format!("{text}... committing suicide!"));
        assert_eq!(
            texts(|s| s.lost_candidacy()),
            lost("Lost candidacy as a leader")
        );
        assert_eq!(
            texts(|s| s.detected(Some(&master("b")))),
            lost("Conceded leadership to another master")
        );
        assert_eq!(
            texts(|s| s.detected(None)),
            lost("Lost leadership after indecisive election")
        );
    }

    #[test]
    fn a_follower_that_loses_its_place_takes_another() {
        let mut standing = Standing::new(master("a"));
        assert_eq!(standing.lost_candidacy(), Step::Contend);
        standing.detected(Some(&master("b")));
        assert_eq!(standing.lost_candidacy(), Step::Contend);
        assert_eq!(standing.detected(Some(&master("a"))), Step::Lead);
    }

    #[test]
    fn the_same_master_with_other_data_is_another() {
        let mut standing = Standing::new(master("a"));
        assert_eq!(
            standing.detected(Some(&MasterInfo {
                port: 5051,
                ..master("a")
            })),
            Step::Follow
        );
    }

    #[test]
    fn a_leader_in_another_region_is_an_error_of_configuration() {
        let mut standing = Standing::new(in_region("a", "here"));
        assert_eq!(
            standing.detected(Some(&in_region("b", "here"))),
            Step::Follow
        );
        assert_eq!(standing.detected(Some(&master("b"))), Step::Follow);
        let Step::Exit(reason) = standing.detected(Some(&in_region("b", "there"))) else {
            panic!("no error")
        };
        assert!(
            reason.starts_with(
                r#"Leading master uses domain {"fault_domain":{"region":{"name":"there"},"#
            ),
            "{reason}"
        );
        assert!(
            reason.ends_with("; all masters in the same cluster must use the same region"),
            "{reason}"
        );
    }
}
