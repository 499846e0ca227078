//! `net_cls`: marks the packets of a cgroup for traffic control and firewalls. Only version 1 has it.

use cgroups_rs::net_cls::NetClsController;

use super::cgroup::{Cgroup, CgroupError};

/// The controller's files.
#[derive(Debug, Clone, Copy)]
pub struct NetCls<'a>(pub &'a Cgroup);

impl NetCls<'_> {
    /// `0xAAAABBBB` is the handle `AAAA:BBBB`; 0 is none.
    pub fn class_id(self) -> Result<u32, CgroupError> {
        let number = self.0.read_number("net_cls.classid")?;
        u32::try_from(number).map_err(|_| self.0.unexpected("net_cls.classid", &number.to_string()))
    }

    /// See [`NetCls::class_id`].
    pub fn set_class_id(self, id: u32) -> Result<(), CgroupError> {
        self.0.written("net_cls.classid", NetClsController::new(self.0.path().to_owned()).set_class(id.into()))
    }
}
