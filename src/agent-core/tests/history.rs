//! Ended executors are read after the live ones have been recovered.

mod world;

use agent_core::effect::Effect;
use agent_core::event::Signal;
use agent_core::ids::{ContainerId, ExecutorId, FrameworkId};
use agent_core::recovered::{FrameworkHistory, OldExecutor, RecoveredFramework, RecoveredHistory};
use agent_core::{Event, Time};
use stout::Duration;
use world::World;

/// A restarted agent whose frameworks have one ended executor each.
fn restarted(frameworks: usize) -> World {
    let mut world = World::registered(world::config());
    world.restart();
    world.effects.clear();
    let mut state = world.disk.recover(false);
    state
        .slave
        .as_mut()
        .unwrap()
        .frameworks
        .extend((0..frameworks).map(|number| RecoveredFramework {
            id: FrameworkId::new(format!("F{number:02}")),
            info: Some(Default::default()),
            pid: None,
            executors: Vec::new(),
            ended: vec![ExecutorId::new("E")],
        }));
    world.event(Event::Recovered(Box::new(state)));
    world
}

#[test]
fn recovery_ends_once_the_history_is_read_and_expired_directories_are_removed() {
    let detects = |world: &World| {
        world
            .effects
            .iter()
            .any(|effect| matches!(effect, Effect::Detect))
    };
    let mut world = restarted(1);
    world.advance(Duration::from_mins(10));
    assert!(!detects(&world));
    let old = OldExecutor {
        id: ExecutorId::new("E"),
        modified: world.now,
        runs: vec![(ContainerId::new("C"), Time(0))],
    };
    let framework = FrameworkHistory {
        id: FrameworkId::new("F00"),
        executors: Vec::new(),
        old: vec![old],
    };
    world.event(Event::HistoryRecovered(Ok(RecoveredHistory {
        frameworks: vec![framework],
        errors: 0,
    })));
    assert!(detects(&world));
    world.advance(Duration::from_secs(1));
    let removed = world.effects.iter().filter_map(|effect| match effect {
        Effect::RemovePath { path } => path.rsplit('/').next(),
        _ => None,
    });
    assert_eq!(Vec::from_iter(removed), ["C"]);
}

#[test]
fn nothing_is_read_in_full_for_frameworks_that_will_not_be_listed() {
    let requests = restarted(51)
        .effects
        .into_iter()
        .find_map(|effect| match effect {
            Effect::RecoverHistory { frameworks, .. } => Some(frameworks),
            _ => None,
        });
    let unlisted = requests
        .unwrap()
        .into_iter()
        .filter(|request| request.listed == 0);
    assert_eq!(
        Vec::from_iter(unlisted.map(|request| request.framework)),
        [FrameworkId::new("F00")]
    );
}

#[test]
fn a_shutdown_does_not_wait_for_the_history() {
    let mut world = restarted(1);
    world.event(Event::Signal(Signal::Usr1));
    assert!(world.exited.is_some());
}
