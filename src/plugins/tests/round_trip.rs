//! A host and a [`Server`] in two processes. The plug-in is this test's own executable.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use plugins::v1::qos_controller::CORRECT;
use plugins::v1::resource_estimator::ESTIMATE;
use plugins::v1::{CorrectRequest, CorrectResponse, EstimateRequest};
use plugins::{Code, Daemon, ErrorKind, Host, Kind, Module, Server, Status};
use proto::mesos::v1::ContainerId;

const DEADLINE: Duration = Duration::from_secs(120);

/// Each module answers with its first parameter, or fails as that says.
fn serve() -> ExitCode {
    Server::new(&[Kind::QosController], |request| {
        Ok(request.parameters[0].value.clone())
    })
    .method(CORRECT, |word: Arc<String>, _| async move {
        match word.as_str() {
            "reject" => Err(Status::permission_denied("not today")),
            "crash" => std::process::exit(1),
            _ => Ok(CorrectResponse {
                evict: vec![ContainerId {
                    value: word.to_string(),
                    parent: None,
                }],
            }),
        }
    })
    .run()
}

fn start(script: &Path) -> Host {
    let program = std::env::current_exe().unwrap();
    std::fs::write(script, format!("#!/bin/sh\nexec '{}'\n", program.display())).unwrap();
    std::fs::set_permissions(script, std::fs::Permissions::from_mode(0o755)).unwrap();
    let modules = ["echo", "reject", "crash"].map(|name| {
        let parameters = vec![("word".to_owned(), name.to_owned())];
        Module::new(name, script.to_str().unwrap(), parameters).unwrap()
    });
    let host = Host::new(modules, Daemon::Agent, None);
    host.start();
    host
}

#[test]
fn calls_reach_their_module_and_a_pinned_handle_does_not_outlive_its_process() {
    if std::env::var_os("MESOS_PLUGIN_SOCKET").is_some() {
        return assert_eq!(serve(), ExitCode::SUCCESS);
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let script =
        Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("plugin-{}", std::process::id()));
    let host = runtime.block_on(async { start(&script) });
    let plugin = |name| host.plugin(name, Kind::QosController).unwrap();
    let correct = |plugin: &plugins::Plugin| {
        plugin.call_blocking(CORRECT, &CorrectRequest::default(), DEADLINE)
    };

    let echo = plugin("echo");
    assert_eq!(echo.ready_blocking(DEADLINE), Ok(1));
    assert_eq!(correct(&echo.pinned(1)).unwrap().evict[0].value, "echo");
    let rejected = correct(&plugin("reject")).unwrap_err();
    assert_eq!(
        rejected.to_string(),
        "Plug-in 'reject' rejected Correct: not today"
    );
    assert_eq!(rejected.code(), Some(Code::PermissionDenied));
    let unimplemented = echo.call_blocking(ESTIMATE, &EstimateRequest::default(), DEADLINE);
    assert_eq!(unimplemented.unwrap_err().kind(), ErrorKind::Unimplemented);

    assert_eq!(
        correct(&plugin("crash")).unwrap_err().kind(),
        ErrorKind::Down
    );
    assert_eq!(runtime.block_on(echo.started_after(1)), 2);
    assert_eq!(
        correct(&echo.pinned(1)).unwrap_err().kind(),
        ErrorKind::Down
    );
    assert_eq!(correct(&echo).unwrap().evict[0].value, "echo");
    std::fs::remove_file(script).unwrap();
}
