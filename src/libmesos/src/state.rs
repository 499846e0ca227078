//! `org.apache.mesos.state.*`: variables in a directory, in ZooKeeper or in a replicated log.
//!
//! Each Java state has a task that does what it is asked for, one thing after the other; Java gets the results by
//! [`futures`]. `InMemoryState` needs nothing from here.
//!
//! Upstream: `org_apache_mesos_state_{AbstractState,LevelDBState,LogState,ZooKeeperState}.cpp`.

use jni::objects::{JByteArray, JObject, JString};
use jni::sys::{jint, jlong};
use jni::{Env, EnvUnowned, JValue, jni_sig, jni_str};
use state_store::state::Storage;
use state_store::{LevelDbStorage, LogStorage, State, StateError, Variable, ZooKeeperStorage};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;

use crate::handles::Handles;
use crate::log::{Log, Others, place};
use crate::message::string_from_java;
use crate::native::{Failure, native};
use crate::process::program;
use crate::waiting::{Promise, duration};

mod futures;
mod variable;

static STATES: Handles<Task> = Handles::new();

/// What works for a Java state, until that is finalized.
struct Task {
    requests: mpsc::UnboundedSender<Request>,
    running: AbortHandle,
    unanswered: Unanswered,
}

/// What happens to queued requests when their state is finalized, which the JVM may do while a thread waits for one.
#[derive(PartialEq)]
enum Unanswered {
    /// For local storage, which always answers.
    Complete,
    /// For storage on other machines, which may never answer.
    Fail,
}

impl Drop for Task {
    fn drop(&mut self) {
        if self.unanswered == Unanswered::Fail {
            self.running.abort();
        }
    }
}

enum Request {
    Fetch(String, Promise<Variable>),
    Store(Variable, Promise<Option<Variable>>),
    Expunge(Variable, Promise<bool>),
    Names(Promise<Vec<String>>),
}

async fn serve<S: Storage>(storage: S, mut requests: mpsc::UnboundedReceiver<Request>) {
    let mut state = State::new(storage);
    let text = |error: StateError| error.to_string();
    while let Some(request) = requests.recv().await {
        match request {
            Request::Fetch(name, promise) => promise.keep(state.fetch(&name).await.map_err(text)),
            Request::Names(promise) => promise.keep(state.names().await.map_err(text)),
            Request::Store(variable, promise) => {
                promise.keep(state.store(variable).await.map_err(text));
                // The next change finds out whether anything is wrong.
                let _ = state.truncate().await;
            }
            Request::Expunge(variable, promise) => {
                promise.keep(state.expunge(&variable).await.map_err(text));
                let _ = state.truncate().await;
            }
        }
    }
}

/// Starts the task of a Java state.
fn keep<F: Future<Output = ()> + Send + 'static>(
    env: &mut Env<'_>,
    state: &JObject<'_>,
    unanswered: Unanswered,
    work: impl FnOnce(mpsc::UnboundedReceiver<Request>) -> F,
) -> Result<(), Failure> {
    let (requests, inbox) = mpsc::unbounded_channel();
    let running = program().map_err(Failure::state)?.runtime.spawn(work(inbox)).abort_handle();
    let task = Task { requests, running, unanswered };
    Ok(env.set_field(state, jni_str!("__state"), jni_sig!("J"), JValue::Long(STATES.put(task)))?)
}

fn finalize(env: &mut Env<'_>, state: &JObject<'_>) -> Result<(), Failure> {
    let handle = env.get_field(state, jni_str!("__state"), jni_sig!("J"))?.j()?;
    drop(STATES.take(handle));
    Ok(())
}

/// Asks the task of a Java state.
fn ask(env: &mut Env<'_>, state: &JObject<'_>, request: Request) -> Result<(), Failure> {
    let handle = env.get_field(state, jni_str!("__state"), jni_sig!("J"))?.j()?;
    let task = STATES.get(handle).ok_or_else(|| Failure::state("The state was finalized"))?;
    // A request that nobody takes drops its promise, which Java hears of.
    let _ = task.requests.send(request);
    Ok(())
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_state_AbstractState_finalize<'a>(env: EnvUnowned<'a>, this: JObject<'a>) {
    native(env, |env| finalize(env, &this))
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_state_LevelDBState_initialize<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    path: JString<'a>,
) {
    native(env, |env| {
        let storage = LevelDbStorage::open(string_from_java(env, &path)?.into());
        keep(env, &this, Unanswered::Complete, |requests| serve(storage, requests))
    })
}

fn zookeeper<'a>(
    env: &mut Env<'a>,
    this: &JObject<'a>,
    servers: &JString<'a>,
    (timeout, unit): (jlong, &JObject<'a>),
    znode: &JString<'a>,
    authentication: Option<(&JString<'a>, &JByteArray<'a>)>,
) -> Result<(), Failure> {
    let session_timeout = duration(env, timeout, unit)?;
    let storage = ZooKeeperStorage::new(place(env, servers, znode, authentication)?, session_timeout);
    keep(env, this, Unanswered::Fail, |requests| serve(storage, requests))
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_state_ZooKeeperState_initialize__Ljava_lang_String_2JLjava_util_concurrent_TimeUnit_2Ljava_lang_String_2<
    'a,
>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    servers: JString<'a>,
    timeout: jlong,
    unit: JObject<'a>,
    znode: JString<'a>,
) {
    native(env, |env| zookeeper(env, &this, &servers, (timeout, &unit), &znode, None))
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_state_ZooKeeperState_initialize__Ljava_lang_String_2JLjava_util_concurrent_TimeUnit_2Ljava_lang_String_2Ljava_lang_String_2_3B<
    'a,
>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    servers: JString<'a>,
    timeout: jlong,
    unit: JObject<'a>,
    znode: JString<'a>,
    scheme: JString<'a>,
    credentials: JByteArray<'a>,
) {
    native(env, |env| zookeeper(env, &this, &servers, (timeout, &unit), &znode, Some((&scheme, &credentials))))
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_state_LogState_initialize<'a>(
    env: EnvUnowned<'a>,
    this: JObject<'a>,
    servers: JString<'a>,
    timeout: jlong,
    unit: JObject<'a>,
    znode: JString<'a>,
    quorum: jlong,
    path: JString<'a>,
    diffs_between_snapshots: jint,
) {
    native(env, |env| {
        let session_timeout = duration(env, timeout, &unit)?;
        let place = place(env, &servers, &znode, None)?;
        let log = Log::open(string_from_java(env, &path)?, quorum, Others::ZooKeeper { place, session_timeout })?;
        let diffs = usize::try_from(diffs_between_snapshots).unwrap_or(0);
        let storage = LogStorage::with_diffs(log.log().clone(), diffs);
        keep(env, &this, Unanswered::Fail, |requests| async move {
            // What waits when this ends hears that it was given up.
            tokio::select! {
                () = serve(storage, requests) => {}
                reason = log.failure() => tracing::error!("{reason}"),
            }
        })
    })
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_state_LogState_finalize<'a>(env: EnvUnowned<'a>, this: JObject<'a>) {
    native(env, |env| finalize(env, &this))
}
