//! Which master, and how to get accepted by it.

use stout::Duration;
use stout::flags::{FilePath, FlagsError, SecurePathOrValue, Warning};

/// The longest wait between two attempts to register.
pub const REGISTER_RETRY_INTERVAL_MAX: Duration = Duration::from_mins(1);

stout::flags! {
    /// Which master, and how to get accepted by it.
    pub struct RegistrationFlags {
        /// Address of the master, or ZooKeeper URL of the masters. One of:
        ///   `host:port`
        ///   `zk://host1:port1,host2:port2,.../path`
        ///   `zk://user:password@host1:port1,host2:port2,.../path`
        ///   `file:///path/to/file` that contains such a value
        master: Option<SecurePathOrValue>, Implemented;
        /// Module to use for leader detection instead of `--master`.
        master_detector: Option<String>, DefaultOnly;
        /// ZooKeeper session timeout. The session expires if ZooKeeper has no contact
        /// with this daemon for this long.
        zk_session_timeout: Duration = Duration::from_secs(10), Implemented, since Apache(5);
        /// Initial maximum of the random delay before registering with a master. The
        /// maximum doubles with each retry, up to 1mins.
        registration_backoff_factor: Duration = Duration::from_secs(1), Implemented;
        /// File with the principal and secret for authenticating with the master.
        /// Example:
        ///   {"principal": "agent", "secret": "..."}
        credential: Option<FilePath>, Implemented, extension daemon::extensions::text_file;
        /// Mechanism for authenticating with the master: `crammd5`. Authenticatee modules
        /// cannot be loaded.
        authenticatee: String = "crammd5", Implemented;
        /// Initial maximum of the random time that is added to
        /// `--authentication_timeout_min` for each attempt to authenticate with the
        /// master. The maximum doubles with each failure.
        authentication_backoff_factor: Duration = Duration::from_secs(1), Implemented;
        /// Minimum timeout for an attempt to authenticate with the master. A retry
        /// cancels the previous attempt, so do not set this too low.
        authentication_timeout_min: Duration = Duration::from_secs(5), Implemented;
        /// Maximum timeout for an attempt to authenticate with the master.
        authentication_timeout_max: Duration = Duration::from_mins(1), Implemented;
    }
}

impl RegistrationFlags {
    /// Where the master is: an address or a URL.
    pub fn master_address(&self) -> Result<&str, FlagsError> {
        let invalid = |text: &str| Err(FlagsError::Invalid(text.to_owned()));
        let master = match (&self.master, &self.master_detector) {
            (None, None) => return invalid("Missing required option `--master` or `--master_detector`"),
            (Some(_), Some(_)) => {
                return invalid("Only one of `--master` or `--master_detector` should be specified");
            }
            (None, Some(detector)) => return Err(unsupported("master_detector", detector, "use --master=host:port")),
            (Some(master), None) => stout::strings::trim(&master.value),
        };
        Ok(master)
    }

    pub(crate) fn check(&self) -> Result<(), FlagsError> {
        if self.registration_backoff_factor > REGISTER_RETRY_INTERVAL_MAX {
            return Err(FlagsError::Invalid(format!(
                "Invalid value '{}' for --registration_backoff_factor: Must be less than {REGISTER_RETRY_INTERVAL_MAX}",
                self.registration_backoff_factor
            )));
        }
        if self.credential.is_some() {
            daemon::cram_md5_only("authenticatee", &self.authenticatee)?;
        }
        Ok(())
    }

    /// What is taken and has no effect.
    pub(super) fn warnings(&self) -> Vec<Warning> {
        let unused = self.authenticatee != "crammd5" && self.credential.is_none();
        let text = "Flag 'authenticatee' has no effect: without --credential this agent does not authenticate";
        unused.then(|| Warning(text.to_owned())).into_iter().collect()
    }
}

fn unsupported(name: &str, value: &str, remedy: &str) -> FlagsError {
    FlagsError::UnsupportedValue { name: name.to_owned(), value: value.to_owned(), remedy: remedy.to_owned() }
}
