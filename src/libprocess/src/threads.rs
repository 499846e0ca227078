//! Threads for calls that may never return.

use std::sync::mpsc;

/// Runs `call` within the current runtime on a new thread, which does not count against the runtime's pool of blocking threads. At
/// the limit of processes the pool runs it instead, because cleanups must still happen. The caller bounds the number of calls.
pub fn spawn_outside_pool(name: &str, call: Box<dyn FnOnce() + Send>) {
    let runtime = tokio::runtime::Handle::current();
    let (sender, receiver) = mpsc::sync_channel::<Box<dyn FnOnce() + Send>>(1);
    let started = std::thread::Builder::new()
        .name(name.to_owned())
        .spawn(move || {
            let _entered = runtime.enter();
            if let Ok(call) = receiver.recv() {
                call();
            }
        });
    match started {
        Ok(_) => drop(sender.send(call)),
        Err(_) => drop(tokio::task::spawn_blocking(call)),
    }
}
