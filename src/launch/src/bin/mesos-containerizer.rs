//! `mesos-containerizer`: see `launch::container`.

#![no_main]

launch::entry_point!(launch::container::main);
