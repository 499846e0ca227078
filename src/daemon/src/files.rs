//! What operators read of a daemon through `/files`.

use authorizer::Action;
use libprocess::Node;
use libprocess::processes::Files;

use crate::authorization::{SharedAuthorizer, readers};

/// Starts the endpoints under `/files`, in this realm. `log`: where the daemon's own log is, and what it is called there.
pub fn files(node: &Node, realm: &str, log: Option<(&str, &str)>, authorizer: &SharedAuthorizer) -> Files {
    let files = Files::new();
    files.install(node, Some(realm));
    if let Some((path, name)) = log
        && let Err(error) = files.attach(path, name, readers(authorizer, Action::AccessMesosLog, None))
    {
        tracing::error!("Failed to attach log file '{path}': {error}");
    }
    if let Some((path, name)) = log {
        let (files, path, name) = (files.clone(), path.to_owned(), name.to_owned());
        let readers = readers(authorizer, Action::AccessMesosLog, None);
        logging::on_new_file(move || drop(files.attach(&path, &name, readers.clone())));
    }
    files
}
