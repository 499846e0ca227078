//! Second names for HTTP endpoints.

use super::{Node, NodeInner, read, write};

impl Node {
    /// Serves the endpoint `path` of the process `id` also as `alias`. The endpoint's authentication, authorization and
    /// firewall rules apply to both names.
    pub fn alias_endpoint(&self, id: &str, alias: &str, path: &str) {
        write(&self.inner.aliases).insert((id.to_owned(), alias.to_owned()), path.to_owned());
    }
}

impl NodeInner {
    /// The endpoint that `alias` stands for, if it is an alias.
    pub(crate) fn aliased(&self, id: &str, alias: &str) -> Option<String> {
        let aliases = read(&self.aliases);
        if aliases.is_empty() {
            return None;
        }
        aliases.get(&(id.to_owned(), alias.to_owned())).cloned()
    }
}
