//! The answer to a status request: each route's servers, and why other tasks are left out.

use std::net::{Ipv4Addr, SocketAddr};

use stout::names::counted;

use crate::haproxy::{Check, Checks};
use crate::routes::Route;
use crate::selection::{Assessment, Selection, Verdict};

/// What HAProxy has.
#[derive(Clone, Default)]
pub struct Status {
    /// The leader's address, while it answers.
    pub master: Option<String>,
    /// Empty until a master has answered.
    pub routes: Vec<(Route, Selection)>,
    pub checks: Checks,
}

impl Status {
    /// They contain the text of tasks and frameworks as it is.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = vec![match (&self.master, self.routes.is_empty()) {
            (Some(master), _) => format!("Following the master at {master}"),
            (None, true) => "No master has answered yet, so the ports are closed".to_owned(),
            (None, false) => "No master answers, so the servers may be out of date".to_owned(),
        }];

        for (route, selection) in &self.routes {
            let servers = counted(self.working_servers(selection), "server");
            let problem = selection.problem.as_ref();
            let problem = problem.map_or_default(|problem| format!(". {problem}"));
            lines.extend([String::new(), format!("{route}: {servers}{problem}")]);
            lines.extend(selection.tasks.iter().map(|one| self.line(selection, one)));
        }
        lines
    }

    pub fn working_servers(&self, selection: &Selection) -> usize {
        let servers = selection.servers.iter();
        servers.filter(|one| !self.checks.is_down(**one)).count()
    }

    fn line(&self, selection: &Selection, task: &Assessment) -> String {
        // An ended task can have the address of the server that has taken its port.
        let is_server = |at: &SocketAddr| task.can_serve() && selection.servers.contains(at);
        let server = task.address.filter(is_server);
        let failure = server.and_then(|server| connection_failure(server, &self.checks));

        let (state, reason) = match (server, failure) {
            (Some(_), Some(failure)) => ("down", format!(": {failure}")),
            (Some(_), None) if task.verdict == Verdict::Healthy => ("serves", String::new()),
            (Some(_), None) => ("serves", format!(": {}", task.verdict)),
            (None, _) => ("left out", format!(": {}", task.verdict)),
        };
        let address = task.address.map_or("-".to_owned(), |one| one.to_string());
        format!("  {state:<8}  {address}  {}{reason}", task.task_id)
    }
}

/// Why HAProxy cannot connect to the server, if that is so.
pub fn connection_failure(server: SocketAddr, checks: &Checks) -> Option<&'static str> {
    match checks.of(server)? {
        Check::Passed => None,
        Check::Refused if server.ip() == Ipv4Addr::LOCALHOST => Some("The connection is refused"),
        // Health checks connect to 127.0.0.1, so Mesos takes such a replica for healthy.
        Check::Refused => Some(
            "The connection is refused. If the replica runs, its program probably listens only \
             on 127.0.0.1. Let it listen on 0.0.0.0",
        ),
        Check::Unanswered => Some("It does not answer. Check the network and the firewalls"),
    }
}
