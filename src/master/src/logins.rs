//! The password that each HTTP scheduler used last. The core is told when a reload revokes or restores it.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use libprocess::http::passwords::Login;
use master_core::reconciliation::Destination;
use master_core::{Event, NewStream};
use tokio::sync::watch;

use crate::shell::{Input, Inputs};

type ByStream = HashMap<String, watch::Sender<Option<Login>>>;

/// Has an entry for each open stream. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Logins(Arc<Mutex<ByStream>>);

/// Removes a stream's entry when dropped, which ends its task.
pub(crate) struct Followed(Logins, String);

impl Drop for Followed {
    fn drop(&mut self) {
        self.0.streams().remove(&self.1);
    }
}

impl Logins {
    fn streams(&self) -> MutexGuard<'_, ByStream> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn follow(&self, stream: &NewStream, inputs: Inputs) -> Followed {
        let (sender, latest) = watch::channel(None);
        self.streams().insert(stream.stream_id.clone(), sender);
        tokio::spawn(report(
            Destination::Stream(stream.connection),
            latest,
            inputs,
        ));
        Followed(self.clone(), stream.stream_id.clone())
    }

    /// Records an accepted call. A scheduler may change its password without subscribing again.
    pub(crate) fn record(&self, stream_id: &str, login: Option<&Login>) {
        if let Some(latest) = self.streams().get(stream_id) {
            let changed = latest.borrow().as_ref() != login;
            if changed {
                latest.send_replace(login.cloned());
            }
        }
    }
}

async fn report(
    scheduler: Destination,
    mut latest: watch::Receiver<Option<Login>>,
    inputs: Inputs,
) {
    let mut reported = true;
    loop {
        let login = latest.borrow_and_update().clone();
        let valid = login.as_ref().is_none_or(Login::is_valid);
        if valid != std::mem::replace(&mut reported, valid) {
            let event = Event::CredentialChanged {
                scheduler: scheduler.clone(),
                valid,
            };
            // Fails only if the master is shutting down.
            let _ = inputs.send(Input::Event(event)).await;
        }
        let reloaded = async {
            match &login {
                Some(login) => login.until(!valid).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = reloaded => {}
            changed = latest.changed() => if changed.is_err() { return },
        }
    }
}
