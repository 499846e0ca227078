//! Which unknown names are ignored, and how the others are reported.

use super::*;

/// `$ANY`, `$NONE` and `$WEB` stand for entities.
fn check(acls: &str) -> Result<Vec<String>, UnknownNames> {
    let acls = acls
        .replace("$ANY", r#"{"type": "ANY"}"#)
        .replace("$NONE", r#"{"type": "NONE"}"#)
        .replace("$WEB", r#"{"values": ["web"]}"#);
    check_names(&mut proto::json::parse_value(acls.as_bytes()).unwrap())
}

fn meant(acls: &str) -> Option<String> {
    let error = check(acls).err()?.to_string();
    error.split('\'').nth(3).map(str::to_owned)
}

#[test]
fn a_mistyped_name_is_told_with_the_nearest_one() {
    let rule = r#"{"principals": {"type": "ANY"}, "roles": {"type": "NONE"}}"#;
    assert_eq!(
        meant(&format!(
            r#"{{"permissive": false, "register_frameworks": [{rule}]}}"#
        )),
        None
    );
    for (name, nearest) in [
        ("register_framewroks", "register_frameworks"),
        ("register_framework", "register_frameworks"),
        ("Permissive", "permissive"),
        ("shutdown_frameworks", "teardown_frameworks"),
        ("set_quotas", "update_quotas"),
    ] {
        assert_eq!(
            meant(&format!(r#"{{"{name}": [{rule}]}}"#)).as_deref(),
            Some(nearest)
        );
    }
    assert_eq!(
        meant(r#"{"run_tasks": [{"principals": {"vaules": ["a"]}}]}"#).as_deref(),
        Some("values")
    );
    assert_eq!(
        meant(r#"{"run_tasks": [{"users": {"type": "none"}}]}"#).as_deref(),
        Some("NONE")
    );
}

#[test]
fn an_unknown_field_is_ignored_only_if_the_rule_allows_no_more_without_it() {
    for (fields, is_ignored) in [
        (r#""roles": $WEB, "resources": $ANY"#, true),
        (r#""roles": $NONE, "resources": $WEB"#, true),
        (r#""roles": $WEB, "role": $WEB"#, true),
        (r#""roles": $WEB, "_comment": "text""#, true),
        (r#""roles": $ANY, "resources": $WEB"#, false),
        (r#""roles": $ANY, "resources": $NONE"#, false),
        (
            r#""roles": $ANY, "resources": {"type": "ANY", "values": ["cpus"]}"#,
            false,
        ),
        (r#""roles": $ANY, "deny": true"#, false),
        (r#""roles": $NONE, "principal": $ANY"#, false),
        (r#""roles": $NONE, "other_principals": $WEB"#, false),
        (r#""resources": $ANY"#, false),
    ] {
        let acls = format!(r#"{{"reserve_resources": [{{"principals": $WEB, {fields}}}]}}"#);
        let warnings = check(&acls).ok().map(|warnings| warnings.len());
        assert_eq!(warnings, is_ignored.then_some(1), "{fields}");
    }
}

#[test]
fn an_unknown_list_is_ignored_only_if_no_denial_is_lost() {
    for (lists, is_ignored) in [
        (r#""set_quotas": $GRANT"#, true),
        (r#""deny_update_weights": $GRANT"#, false),
        (r#""set_quotas": $DENIAL, "update_quotas": $DENIAL"#, true),
        (r#""set_quotas": $DENIAL, "permissive": false"#, true),
        (r#""set_quotas": $DENIAL"#, false),
        (
            r#""set_quotas": $DENIAL, "update_quotas": $GRANT, "permissive": false"#,
            false,
        ),
        (
            r#""view_role": [{"principals": {"type": "NOBODY"}}]"#,
            false,
        ),
        (r#""permisive": false"#, false),
    ] {
        let acls = format!("{{{lists}}}")
            .replace("$GRANT", r#"[{"principals": $WEB, "roles": $ANY}]"#)
            .replace("$DENIAL", r#"[{"principals": $WEB, "roles": $NONE}]"#);
        let warnings = check(&acls).ok().map(|warnings| warnings.len());
        assert_eq!(warnings, is_ignored.then_some(1), "{lists}");
    }
}
