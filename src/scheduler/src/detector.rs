//! Who leads: what a user writes as `--master`, followed by [`zookeeper::MasterDetector`]; or what an embedding
//! program knows better.
//!
//! Upstream: `src/master/detector/`.

use std::future::Future;
use std::pin::Pin;

use proto::mesos::MasterInfo;
pub use zookeeper::{DetectorError, MasterDetector};

/// A future of a detection.
pub type Detection<'a> = Pin<Box<dyn Future<Output = Result<Option<MasterInfo>, DetectorError>> + Send + 'a>>;

/// Tells which master leads.
pub trait Detector: Send {
    /// Completes once the leading master is another than `previous`, or nobody leads any more.
    fn detect<'a>(&'a mut self, previous: &'a Option<MasterInfo>) -> Detection<'a>;
}

impl Detector for MasterDetector {
    fn detect<'a>(&'a mut self, previous: &'a Option<MasterInfo>) -> Detection<'a> {
        Box::pin(MasterDetector::detect(self, previous.as_ref()))
    }
}

/// Follows what a user writes as `--master`: `host:port`, `zk://...` or `file:///path`.
/// For `local`, starts the program `mesos-local`, which ends when the detector is dropped.
pub async fn parse(text: &str) -> Result<Box<dyn Detector>, DetectorError> {
    if text == "local" {
        return Ok(Box::new(crate::local::LocalCluster::start().await?));
    }
    Ok(Box::new(MasterDetector::create(text, zookeeper::SESSION_TIMEOUT).await?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_master_that_is_known_already_is_not_detected_again() {
        let mut detector = parse("127.0.0.1:5050").await.unwrap();
        let known = detector.detect(&None).await.unwrap();
        assert_eq!(known.as_ref().map(|master| master.pid()), Some("master@127.0.0.1:5050"));
        let again = detector.detect(&known);
        assert!(tokio::time::timeout(std::time::Duration::from_millis(10), again).await.is_err());
    }

    #[tokio::test]
    async fn what_is_no_address_is_refused() {
        let error = parse("127.0.0.1").await.err().map(|error| error.to_string());
        assert_eq!(error.as_deref(), Some("Failed to parse '127.0.0.1'"));
    }
}
