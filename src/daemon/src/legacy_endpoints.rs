//! `--legacy_json_endpoints`: the endpoint names ending in `.json` that Apache Mesos served until 1.7.

use libprocess::Node;

/// The master's endpoints that had such a name.
pub const OF_MASTER: &[&str] = &["/roles", "/state", "/tasks"];
/// The agent's endpoints that had such a name.
pub const OF_AGENT: &[&str] = &["/monitor/statistics", "/state"];
const OF_FILES: &[&str] = &["/browse", "/debug", "/download", "/read"];

/// Adds the old names of `endpoints`, which belong to the process `id`, and those under `/files`.
pub fn serve(node: &Node, id: &str, endpoints: &[&str]) {
    for (id, endpoints) in [(id, endpoints), ("files", OF_FILES)] {
        for path in endpoints {
            node.alias_endpoint(id, &format!("{path}.json"), path);
        }
    }
}
