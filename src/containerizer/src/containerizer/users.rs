//! The agent's lookups of the users of its launches.

use tokio::task::JoinHandle;

use crate::Containerizer;
use crate::host::users::{User, look_up};

impl Containerizer {
    /// A lookup that hangs delays only other lookups of this user.
    pub fn look_up_user(
        &self,
        name: String,
        with_groups: bool,
    ) -> JoinHandle<Result<User, String>> {
        tokio::spawn(self.driver.job().run(look_up(name, with_groups)))
    }
}
