//! REQUEST. The built-in allocator takes no wishes, here as upstream.

use record::info;

use crate::ids::FrameworkId;
use crate::master::Master;

impl Master {
    pub(crate) fn request_resources(&mut self, id: &FrameworkId) {
        self.state.counters.messages_resource_request += 1;
        info!(self, [id], "Processing REQUEST call for framework {}", self.framework_name(id));
    }
}
