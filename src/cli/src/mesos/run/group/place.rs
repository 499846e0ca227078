//! The group's place in ZooKeeper: its URL, and who may change its nodes.

use service_core::definition::values::is_blank;
use zookeeper::client::Error;
use zookeeper::session::Session;
use zookeeper::{Url, UrlError};

use crate::mesos::Failure;
use crate::mesos::run::reporting::service_log::Log;

/// The nodes below the URL's path.
pub const FOLDERS: [&str; 2] = ["members", "services"];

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
pub async fn close_nodes(group: &Session) {
    if group.url.credentials.is_none() {
        return;
    }
    match close_all(group).await {
        Ok(0) => {}
        Ok(_) => Log::default().line("Closed the group's nodes to clients without its login"),
        Err(error) => Log::default().line(&format!(
            "Warning: some of the group's nodes may still be open to everybody: {error}"
        )),
    }
}

/// Returns how many were open.
async fn close_all(group: &Session) -> Result<usize, Error> {
    let client = &group.client;
    let [members, services] = FOLDERS.map(|name| group.url.below(name).path);

    // The path may be shared with masters or other groups, which must not be locked out.
    let children = client.children(group.url.node()).await?;
    let is_own = children.iter().all(|name| FOLDERS.contains(&name.as_str()));
    let parent = is_own.then(|| group.url.node().to_owned());

    let mut count = 0;
    for path in parent.iter().chain([&members, &services]) {
        count += close(group, path).await?;
    }
    for name in client.children(&services).await? {
        count += close(group, &format!("{services}/{name}")).await?;
    }
    Ok(count)
}

async fn close(group: &Session, path: &str) -> Result<usize, Error> {
    let is_open = group.client.is_open(path).await?;
    if is_open {
        group.client.set_acls(path, group.acls()).await?;
    }
    Ok(is_open.into())
}
