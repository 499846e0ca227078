use super::*;

fn samples(metrics: &[(&str, f64)]) -> Vec<String> {
    let values = metrics
        .iter()
        .map(|(name, value)| ((*name).to_owned(), *value))
        .collect();
    of_snapshot(&values)
        .to_string()
        .lines()
        .filter(|line| !line.starts_with('#'))
        .map(str::to_owned)
        .collect()
}

#[test]
fn what_varies_becomes_a_label() {
    for (metric, expected) in [
        (
            "registrar/state_store_ms/p99",
            "registrar_state_store_ms_p99",
        ),
        (
            "allocator/mesos/resources/a.org/gpu/total",
            r#"allocator_mesos_total{resource="a.org/gpu"}"#,
        ),
        (
            "allocator/mesos/quota/roles/human/resources/resources/cpus/limit",
            r#"allocator_mesos_quota_limit{role="human/resources",resource="cpus"}"#,
        ),
        (
            "allocator/mesos/roles/*/shares/dominant",
            r#"allocator_mesos_shares_dominant{role="*"}"#,
        ),
        (
            "master/frameworks/my%20app/F-1/roles/a/active/suppressed",
            r#"master_framework_suppressed{framework_name="my app",framework_id="F-1",role="a/active"}"#,
        ),
        (
            "frameworks/ä/\"\\\n/x-y",
            r#"frameworks_x_y{principal="ä/\"\\\n"}"#,
        ),
        (
            "resource_providers/a.b/operations/create/failed",
            r#"resource_providers_operations_create_failed{provider="a.b"}"#,
        ),
    ] {
        assert_eq!(samples(&[(metric, 1.0)]), [format!("mesos_{expected} 1")]);
    }
}

#[test]
fn what_a_nested_role_has_counts_once() {
    let [all, upper, lower] = ["", "a", "a/b"]
        .map(|role| format!("allocator/mesos/quota/roles/{role}/resources/cpus/consumed"));
    assert_eq!(
        samples(&[(&all, 0.3), (&upper, 0.3), (&lower, 0.1)]),
        [
            ("", "a", 0.2),
            ("", "a/b", 0.1),
            ("_with_subroles", "a", 0.3),
            ("_with_subroles", "a/b", 0.1)
        ]
        .map(|(end, role, value)| format!(
            r#"{CONSUMED}{end}{{role="{role}",resource="cpus"}} {value}"#
        ))
    );
}
