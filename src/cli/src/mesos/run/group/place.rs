//! The group's place in ZooKeeper: its URL, and who may change its nodes.

use std::time::Duration;

use service_core::definition::values::is_blank;
use tokio::time::sleep;
use zookeeper::client::{Acl, Error, Permission};
use zookeeper::session::Session;
use zookeeper::{Url, UrlError};

use crate::mesos::Failure;
use crate::mesos::run::reporting::service_log::Log;

/// The nodes below the URL's path.
pub const FOLDERS: [&str; 2] = ["members", "services"];

const RETRY_INTERVAL: Duration = Duration::from_secs(5);

enum Closing {
    Needless,
    Done,
    /// The members do not agree on a login.
    Disputed,
}

/// Reads the value of `--election`.
pub fn parse(text: &str) -> Result<Url, Failure> {
    let url = Url::for_election(text).map_err(|error| match error {
        UrlError::Other(_) => "the URL must start with zk://".to_owned(),
        UrlError::File(_) => format!("{error}{}", why_unreadable(text)),
        error => error.to_string(),
    });
    let checked = url.and_then(
        |url| match url.path.contains(|one| is_blank(one) || one == '#') {
            // ZooKeeper would accept the path, and this process would lead a second group.
            true => Err(
                "the URL's path has a comment, a blank or an invisible character. \
            Write only the URL"
                    .to_owned(),
            ),
            false => Ok(url),
        },
    );
    checked.map_err(|cause| Failure::new(format!("--election: {cause}")))
}

/// The error of the masters' `--zk` has the text of Apache Mesos, which gives no cause.
fn why_unreadable(text: &str) -> String {
    let read = text.strip_prefix("file://").map(std::fs::read);
    let error = read.and_then(Result::err);
    error.map_or_else(String::new, |error| {
        format!(": {}", stout::strerror(&error))
    })
}

/// Nodes from before the group had a login are open to everybody, until its leader closes them.
/// `own` is the path of the leader's node among the members.
pub async fn close_nodes(group: &Session, own: &str) {
    let mut reported = String::new();
    while group.url.credentials.is_some() {
        let cause = match close_all(group, own).await {
            Ok(Closing::Needless) => return,
            Ok(Closing::Done) => {
                return Log::default()
                    .line("Closed the group's nodes to clients without its login");
            }
            Ok(Closing::Disputed) => "another process has another login, or none".to_owned(),
            Err(error) => error.to_string(),
        };
        if cause != reported {
            Log::default().line(&format!(
                "Warning: the group's nodes may still be open to everybody: {cause}"
            ));
            reported = cause;
        }
        sleep(RETRY_INTERVAL).await;
    }
}

async fn close_all(group: &Session, own: &str) -> Result<Closing, Error> {
    let client = &group.client;
    let [members, services] = FOLDERS.map(|name| group.url.below(name).path);

    // The path may be shared with masters or other groups, which must not be locked out.
    let children = client.children(group.url.node()).await?;
    let is_own = children.iter().all(|name| FOLDERS.contains(&name.as_str()));
    let parent = is_own.then(|| group.url.node().to_owned());

    let records = client.children(&services).await?.into_iter();
    let records = records.map(|name| format!("{services}/{name}"));
    let mut open = Vec::new();
    for path in parent
        .into_iter()
        .chain([members.clone(), services.clone()])
        .chain(records)
    {
        if is_open(&client.acls(&path).await?) {
            open.push(path);
        }
    }
    if open.is_empty() {
        return Ok(Closing::Needless);
    }

    // If the mistyped password is the leader's, closing would lock the others out for good.
    let login = client.acls(own).await?;
    for name in client.children(&members).await? {
        if client.acls(&format!("{members}/{name}")).await? != login {
            return Ok(Closing::Disputed);
        }
    }
    for path in open {
        client.set_acls(&path, group.acls()).await?;
    }
    Ok(Closing::Done)
}

/// Whether a client without a login may change the node, or the nodes below it.
fn is_open(acls: &[Acl]) -> bool {
    let mut public = acls.iter().filter(|acl| acl.scheme() == "world");
    public.any(|acl| !Permission::READ.has(acl.permission()))
}
