//! The passwords that a daemon accepts. They can change while a stream that was opened with one of them is in use.

use std::collections::BTreeMap;
use std::fmt;

use tokio::sync::watch;

/// The secrets of each principal: one, or two during a rotation.
pub type Secrets = BTreeMap<String, Vec<String>>;

/// The current secrets. Clones share them.
#[derive(Clone, Default)]
pub struct Passwords(watch::Sender<Secrets>);

impl Passwords {
    pub fn new(secrets: Secrets) -> Self {
        Self(watch::Sender::new(secrets))
    }

    pub fn current(&self) -> Secrets {
        self.0.borrow().clone()
    }

    pub fn replace(&self, secrets: Secrets) {
        self.0.send_replace(secrets);
    }

    /// Whether one of the principal's secrets matches.
    pub fn any(&self, principal: &str, matches: impl Fn(&str) -> bool) -> bool {
        let all = self.0.borrow();
        all.get(principal)
            .is_some_and(|own| own.iter().any(|secret| matches(secret)))
    }

    /// `None` if the secret is not one of the principal's.
    pub fn log_in(&self, principal: &str, secret: &str) -> Option<Login> {
        let login = Login {
            passwords: self.clone(),
            principal: principal.to_owned(),
            secret: secret.to_owned(),
        };
        login.is_valid().then_some(login)
    }
}

/// From principals with one secret each.
impl<const N: usize> From<[(String, String); N]> for Passwords {
    fn from(pairs: [(String, String); N]) -> Self {
        Self::new(
            pairs
                .map(|(principal, secret)| (principal, vec![secret]))
                .into(),
        )
    }
}

impl fmt::Debug for Passwords {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_set().entries(self.0.borrow().keys()).finish()
    }
}

/// A password that was accepted.
#[derive(Clone)]
pub struct Login {
    passwords: Passwords,
    principal: String,
    secret: String,
}

impl Login {
    /// Whether it would be accepted now.
    pub fn is_valid(&self) -> bool {
        self.passwords.any(&self.principal, |secret| {
            constant_time_eq(secret.as_bytes(), self.secret.as_bytes())
        })
    }

    /// Completes when [`Self::is_valid`] returns `valid`.
    pub async fn until(&self, valid: bool) {
        let mut changes = self.passwords.0.subscribe();
        while self.is_valid() != valid {
            // The sender lives as long as `self`.
            let _ = changes.changed().await;
        }
    }
}

impl PartialEq for Login {
    fn eq(&self, other: &Self) -> bool {
        self.principal == other.principal
            && constant_time_eq(self.secret.as_bytes(), other.secret.as_bytes())
    }
}

impl fmt::Debug for Login {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Login({})", self.principal)
    }
}

impl super::Request {
    /// The password that this request was authenticated with. `None` also for tokens and plug-ins.
    pub fn login(&self) -> Option<&Login> {
        self.principal.as_ref()?.login.as_ref()
    }

    /// Completes when that password is no longer accepted, and never without one.
    pub fn password_revoked(&self) -> impl Future<Output = ()> + Send + use<> {
        let login = self.login().cloned();
        async move {
            match login {
                Some(login) => login.until(false).await,
                None => std::future::pending().await,
            }
        }
    }
}

fn constant_time_eq(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len()
        && a.iter()
            .zip(b)
            .fold(0, |difference, (x, y)| difference | (x ^ y))
            == 0
}
