//! Rewords the log messages of the `zookeeper-client` crate, which operators see during every ZooKeeper outage.

/// The crate's phrases, and what the log shows instead.
const PHRASES: [(&str, &str); 7] = [
    (
        "fail to connect to cluster ",
        "Failed to connect to the ZooKeeper servers ",
    ),
    (
        "fails to establish session to ",
        "Failed to establish a ZooKeeper session with ",
    ),
    (
        "succeeds to establish session to ",
        "Established a ZooKeeper session with ",
    ),
    (
        "new session established: ",
        "Started the ZooKeeper session ",
    ),
    ("enter state ", "The ZooKeeper session entered the state "),
    (" due to ", ": "),
    (
        "connection to server has lost",
        "the connection to the server was lost",
    ),
];

pub(crate) fn reword(message: &str) -> String {
    PHRASES
        .iter()
        .fold(message.to_owned(), |text, (theirs, ours)| {
            text.replacen(theirs, ours, 1)
        })
}

#[cfg(test)]
mod tests {
    use super::reword;

    #[test]
    fn a_lost_connection_keeps_its_server_and_cause() {
        assert_eq!(
            reword(
                "fails to establish session to tcp://zk1:2181 due to connection to server has lost"
            ),
            "Failed to establish a ZooKeeper session with tcp://zk1:2181: the connection to the server was lost"
        );
    }

    #[test]
    fn other_messages_are_unchanged() {
        assert_eq!(
            reword("unexpected server watch event"),
            "unexpected server watch event"
        );
    }
}
