//! Each file in `tests/scenarios` is the shrunk scenario of a bug that the simulator found.

use simulator::{Scenario, Tracing, run};

#[test]
fn no_fixed_bug_is_back() {
    let directory = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scenarios");
    let mut played = 0;
    for entry in std::fs::read_dir(directory).expect("the scenarios") {
        let path = entry.expect("an entry").path();
        let scenario: Scenario = std::fs::read_to_string(&path)
            .expect("a file")
            .parse()
            .expect("a scenario");
        let outcome = run(&scenario, Tracing::Summary);
        assert!(
            outcome.violation.is_none(),
            "{}:\n{}",
            path.display(),
            outcome.trace.join("\n")
        );
        played += 1;
    }
    assert!(played > 0);
}
