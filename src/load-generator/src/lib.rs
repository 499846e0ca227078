//! Simulated agents and v1 schedulers that load a real master, ours or that of Apache Mesos, from one thread.
//!
//! `scripts/benchmarks/large` drives it through pipes, with one JSON object a line. The first line is a
//! `Config`, and each further line is a `Command`. Every line is answered at once with the current
//! `Counters`, which include the generator's own CPU time. It exits when its input ends.
//!
//! | Module | Job |
//! |---|---|
//! | `control` | The configuration, the commands and the counters |
//! | `fleet` | All agents: their addresses, connections and timers |
//! | `agent` | One agent: registration, authentication and pings |
//! | `tasks` | One agent's tasks and their status updates |
//! | `bodies` | The messages that are prepared before the first command |
//! | `schedulers`, `offers` | Subscriptions, calls and the launch loop; which task fits an offer |
//! | `network`, `subscription`, `http`, `tls` | Connections |

mod agent;
mod bodies;
mod control;
mod fleet;
mod http;
mod network;
mod offers;
mod random;
mod schedulers;
mod subscription;
mod tasks;
mod tls;

use std::cell::RefCell;
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::rc::Rc;
use std::time::{Duration, Instant};

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::unix::pipe;
use tokio::task::{LocalSet, spawn_local};

use control::{Command, Config, Counters};
use fleet::Fleet;
use schedulers::Schedulers;

/// The resolution of the agents' timers.
const TICK: Duration = Duration::from_millis(5);

/// All state. No borrow of it lasts across an `await`.
struct World {
    fleet: Fleet,
    schedulers: Schedulers,
}

type Shared = Rc<RefCell<World>>;

/// Executes the commands on standard input, which must be a pipe.
pub fn run() -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    LocalSet::new().block_on(&runtime, serve())
}

async fn serve() -> io::Result<()> {
    let input = pipe::Receiver::from_owned_fd(io::stdin().as_fd().try_clone_to_owned()?)?;
    let mut lines = BufReader::new(input).lines();
    let config: Config = serde_json::from_str(&lines.next_line().await?.unwrap_or_default())?;
    let (fleet, listeners) = Fleet::new(&config)?;
    let schedulers = Schedulers::new(config)?;
    let world = Rc::new(RefCell::new(World { fleet, schedulers }));
    for listener in listeners {
        spawn_local(network::accept(listener, world.clone()));
    }
    spawn_local(keep_time(world.clone()));
    let started = Instant::now();
    loop {
        print_counters(&world.borrow(), started)?;
        let Some(line) = lines.next_line().await? else {
            return Ok(());
        };
        execute(&world, serde_json::from_str(&line)?);
    }
}

async fn keep_time(world: Shared) {
    loop {
        tokio::time::sleep(TICK).await;
        world.borrow_mut().fleet.tick();
    }
}

fn execute(world: &Shared, command: Command) {
    let World { fleet, schedulers } = &mut *world.borrow_mut();
    match command {
        Command::Status => {}
        Command::Follow(leader) => fleet.follow(leader),
        Command::Return => fleet.return_absent(),
        Command::Subscribe { master } => schedulers.subscribe(master, world),
        Command::Decline => schedulers.decline_all(),
        Command::Suppress => schedulers.suppress(),
        Command::Reconcile { frameworks } => schedulers.reconcile(frameworks),
        Command::Launch { tasks, in_flight } => schedulers.plan_launches(tasks, in_flight),
        Command::Kill { framework, task } => schedulers.kill(framework, &task),
        Command::Teardown { framework } => schedulers.tear_down(framework),
    }
    schedulers.launch(fleet.counters().ended());
}

fn print_counters(world: &World, started: Instant) -> io::Result<()> {
    let usage = getrusage(UsageWho::RUSAGE_SELF)?;
    let counters = Counters {
        seconds: started.elapsed().as_secs_f64(),
        cpu_seconds: (usage.user_time() + usage.system_time()).num_microseconds() as f64 / 1e6,
        agents: world.fleet.counters(),
        schedulers: world.schedulers.counters(),
    };
    writeln!(io::stdout(), "{}", serde_json::to_string(&counters)?)
}
