//! `mesos-executor`: see `executor::command`.

#![no_main]

launch::entry_point!(executor::command::shell::main);
