//! The engine's rules, as upstream's own suite states them.

use super::*;
use crate::{Bytes, Duration};
use proto::mesos::DomainInfo;
use proto::mesos::internal::Firewall;
use std::collections::BTreeMap;

fn below_an_hour(value: &Duration) -> Result<(), String> {
    if *value < Duration::from_hours(1) { Ok(()) } else { Err("Expected --duration to be less than 1 hour".to_owned()) }
}

crate::flags! {
    /// Flags of the tests.
    pub struct TestFlags {
        /// Set name1
        name1: String = "ben folds", Implemented;
        /// Set name2
        name2: i32 = 42, Implemented;
        /// Set name3
        name3: bool = false, Implemented;
        /// Set name4
        name4: Option<bool>, Implemented;
        /// Set name5
        name5: Option<bool>, Implemented;
        /// Set duration
        duration: Duration = Duration::from_millis(100), Implemented, check below_an_hour;
        /// Set old and new
        new: Option<String>, Implemented, deprecated "old";
        /// Set a
        with_alias: Option<String>, Implemented, alias "a";
        /// Set later
        later: Bytes = Bytes::gigabytes(2), DefaultOnly;
        /// Set unset
        unset: Option<String>, DefaultOnly;
        /// Set object
        object: Option<JsonObject>, Implemented;
        /// Set domain
        domain: Option<JsonMessage<DomainInfo>>, Implemented;
        /// Set rules
        rules: Option<TextMessage<Firewall>>, Implemented;
        /// Set path
        path: Option<FilePath>, Implemented;
        /// Set secret
        secret: Option<SecurePathOrValue>, Implemented;
        /// Set names
        names: Option<Strings>, Implemented;
        /// Set numbers
        numbers: Option<Vec<u32>>, Implemented;
        /// Set double
        double: f64 = 0.8, Implemented;
        /// Set ours
        ours: String = "x", Implemented, shown_when_given true;
    }
}

crate::flags! {
    /// A flag without default.
    pub struct RequiredFlags {
        /// Must be given.
        required_flag: String, Implemented;
    }
}

crate::flag_groups! {
    /// A program.
    pub struct ProgramFlags {
        /// Help and version.
        standard: StandardFlags = StandardFlags::defaults();
        /// One that must be given.
        required: RequiredFlags = RequiredFlags::defaults();
    }
}

impl AsRef<StandardFlags> for ProgramFlags {
    fn as_ref(&self) -> &StandardFlags {
        &self.standard
    }
}

fn file(path: &str) -> Result<String, String> {
    match path {
        "/some/file" => Ok("testing".to_owned()),
        "/some/file.json" => Ok("{\"b\":1,\"a\":\"x\"}".to_owned()),
        _ => Err("No such file or directory".to_owned()),
    }
}

fn with_source<T>(arguments: &[&str], environment: &[(&str, &str)], f: impl FnOnce(&Source<'_>) -> T) -> T {
    let argv: Vec<String> = ["/path/to/program"].iter().chain(arguments).map(|text| (*text).to_owned()).collect();
    let environment: BTreeMap<String, String> =
        environment.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    f(&Source { argv: &argv, environment: &environment, prefix: Some("FLAGSTEST_"), read_file: &file })
}

fn try_load(arguments: &[&str], environment: &[(&str, &str)]) -> Result<(Loaded<TestFlags>, Vec<Warning>), FlagsError> {
    let (flags, result) = with_source(arguments, environment, |source| load(TestFlags::defaults(), source));
    result.map(|warnings| (flags, warnings))
}

fn loaded(arguments: &[&str]) -> Loaded<TestFlags> {
    try_load(arguments, &[]).unwrap().0
}

fn error(arguments: &[&str]) -> String {
    try_load(arguments, &[]).unwrap_err().to_string()
}

#[test]
fn flags_come_from_the_environment_in_either_case() {
    // upstream: FlagsTest.LoadFromEnvironment
    let environment = [
        ("FLAGSTEST_name1", "billy joel"),
        ("FLAGSTEST_NAME2", "43"),
        ("FLAGSTEST_no-name3", ""),
        ("FLAGSTEST_no-name4", ""),
        ("FLAGSTEST_name5", ""),
        ("FLAGSTEST_unknown", "x"),
        ("name1", "x"),
    ];
    let (flags, warnings) = try_load(&[], &environment).unwrap();
    assert_eq!(flags.name1, "billy joel");
    assert_eq!(flags.name2, 43);
    assert!(!flags.name3);
    assert_eq!(flags.name4, Some(false));
    assert_eq!(flags.name5, Some(true));
    assert!(warnings.is_empty());
}

#[test]
fn arguments_that_are_no_flags_are_skipped() {
    // upstream: FlagsTest.LoadFromCommandLineWithNonFlags
    let flags = loaded(&["more", "--name1=billy joel", "stuff", "--NAME2=43", "--no-name3", "--no-name4", "--name5", "-x"]);
    assert_eq!(flags.name1, "billy joel");
    assert_eq!(flags.name2, 43);
    assert_eq!((flags.name3, flags.name4, flags.name5), (false, Some(false), Some(true)));
}

#[test]
fn nothing_is_read_after_a_double_dash() {
    // upstream: FlagsTest.LoadFromCommandLineWithDashDash
    let flags = loaded(&["more", "--name2=43", "--", "--no-name4", "--unknown"]);
    assert_eq!((flags.name2, flags.name4), (43, None));
}

#[test]
fn the_command_line_wins_over_the_environment() {
    // upstream: FlagsTest.DuplicatesFromEnvironment
    let environment = [("FLAGSTEST_name1", "ben folds"), ("FLAGSTEST_name2", "50")];
    let (flags, _) = try_load(&["--name1=billy joel"], &environment).unwrap();
    assert_eq!((flags.name1.as_str(), flags.name2), ("billy joel", 50));
}

#[test]
fn a_flag_given_twice_is_an_error() {
    // upstream: FlagsTest.DuplicatesFromCommandLine
    assert_eq!(error(&["--name1=a", "--name1=b"]), "Flag 'name1' is already loaded via name 'name1'");
}

#[test]
fn a_flag_given_under_both_its_names_is_an_error() {
    // upstream: FlagsTest.AliasDuplicateFromCommandLine
    assert_eq!(error(&["--with_alias=a", "--a=b"]), "Flag 'with_alias' is already loaded via name 'a'");
    // The environment does not lose here: it is another name.
    let result = try_load(&["--with_alias=a"], &[("FLAGSTEST_A", "b")]);
    assert_eq!(result.unwrap_err().to_string(), "Flag 'with_alias' is already loaded via name 'a'");
}

#[test]
fn errors_have_upstreams_texts() {
    // upstream: FlagsTest.Errors
    assert_eq!(error(&["--foo"]), "Failed to load unknown flag 'foo'");
    assert_eq!(error(&["--foo=value"]), "Failed to load unknown flag 'foo'");
    assert_eq!(error(&["--no-foo"]), "Failed to load unknown flag 'foo' via 'no-foo'");
    assert_eq!(
        error(&["--no-name3=value"]),
        "Failed to load boolean flag 'name3' via 'no-name3' with value 'value'"
    );
    assert_eq!(
        error(&["--name3=value"]),
        "Failed to load flag 'name3': Failed to load value 'value': Expecting a boolean (e.g., true or false)"
    );
    assert_eq!(error(&["--name1"]), "Failed to load non-boolean flag 'name1': Missing value");
    assert_eq!(error(&["--no-name2"]), "Failed to load non-boolean flag 'name2' via 'no-name2'");
    assert_eq!(
        error(&["--name2="]),
        "Failed to load flag 'name2': Failed to load value '': Failed to convert into required type"
    );
    assert_eq!(
        error(&["--duration=5"]),
        "Failed to load flag 'duration': Failed to load value '5': Invalid duration '5'"
    );
}

#[test]
fn the_first_error_is_that_of_the_first_name() {
    assert_eq!(error(&["--zzz", "--aaa"]), "Failed to load unknown flag 'aaa'");
}

#[test]
fn a_boolean_takes_an_empty_value_as_if_it_were_none() {
    assert!(loaded(&["--name3="]).name3);
    assert_eq!(loaded(&["--no-name4="]).name4, Some(false));
    assert!(loaded(&["--name3=1"]).name3);
}

#[test]
fn a_missing_required_flag_is_an_error() {
    // upstream: FlagsTest.MissingRequiredFlag
    let result = with_source(&[], &[], |source| load(RequiredFlags::defaults(), source)).1;
    assert_eq!(result.unwrap_err().to_string(), "Flag 'required_flag' is required, but it was not provided");
}

#[test]
fn values_are_validated() {
    // upstream: FlagsTest.Validate
    assert_eq!(error(&["--duration=2hrs"]), "Expected --duration to be less than 1 hour");
    assert_eq!(loaded(&["--duration=2mins"]).duration, Duration::from_mins(2));
}

#[test]
fn a_deprecated_name_warns_and_is_the_effective_name() {
    // upstream: FlagsTest.DeprecationWarning
    // upstream: FlagsTest.EffectiveName
    let (flags, warnings) = try_load(&["--old=v"], &[]).unwrap();
    assert_eq!(warnings, [Warning("Loaded deprecated flag 'old'".to_owned())]);
    let effective = flags.effective();
    assert_eq!(effective.get("old").map(String::as_str), Some("v"));
    assert!(!effective.contains_key("new"));
    let (flags, warnings) = try_load(&["--a=v"], &[]).unwrap();
    assert!(warnings.is_empty());
    assert_eq!(flags.effective().get("a").map(String::as_str), Some("v"));
}

#[test]
fn values_are_shown_as_upstream_prints_them() {
    // upstream: FlagsTest.Stringification
    let flags = loaded(&[
        "--name2=43", "--no-name4", "--name5", "--object={\"b\":1, \"a\":\"x\"}", "--path=file:///p", "--names=b,a",
        "--numbers=2,1", "--double=0.50",
    ]);
    let shown = flags.effective();
    let expected = [
        ("double", "0.5"),
        ("duration", "100ms"),
        ("later", "2GB"),
        ("name1", "ben folds"),
        ("name2", "43"),
        ("name3", "false"),
        ("name4", "false"),
        ("name5", "true"),
        ("names", "{ a, b }"),
        ("numbers", "[ 2, 1 ]"),
        ("object", "{\"a\":\"x\",\"b\":1}"),
        ("path", "/p"),
    ];
    let shown: Vec<(&str, &str)> = shown.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    assert_eq!(shown, expected);
}

#[test]
fn a_flag_of_ours_is_shown_only_when_given() {
    assert_eq!(loaded(&["--ours=x"]).effective().get("ours").map(String::as_str), Some("x"));
    assert!(!loaded(&[]).effective().contains_key("ours"));
}

#[test]
fn flags_become_environment_variables() {
    // upstream: FlagsTest.BuildEnvironment
    let environment = loaded(&["--name4"]).to_environment("PREFIX_");
    assert_eq!(environment.get("PREFIX_NAME1").map(String::as_str), Some("ben folds"));
    assert_eq!(environment.get("PREFIX_NAME4").map(String::as_str), Some("true"));
    assert!(!environment.contains_key("PREFIX_NAME5"));
}

#[test]
fn a_file_value_is_the_content_of_the_file() {
    // upstream: FlagsFileTest.FilePrefix
    assert_eq!(loaded(&["--name1=file:///some/file"]).name1, "testing");
    assert_eq!(
        error(&["--name1=file:///nowhere"]),
        "Failed to load flag 'name1': Failed to load value 'file:///nowhere': \
         Error reading file '/nowhere': No such file or directory"
    );
}

#[test]
fn a_secret_from_a_file_is_shown_as_its_path() {
    let flags = loaded(&["--secret=file:///some/file"]);
    assert_eq!(flags.secret.as_ref().map(|secret| secret.value.as_str()), Some("testing"));
    assert_eq!(flags.effective().get("secret").map(String::as_str), Some("/some/file"));
}

#[test]
fn json_comes_inline_or_from_a_file_with_a_warning_for_a_bare_path() {
    // upstream: FlagsTest.JSON
    // upstream: FlagsFileTest.JSONFile
    let (flags, warnings) = try_load(&["--object=/some/file.json"], &[]).unwrap();
    assert_eq!(flags.effective().get("object").map(String::as_str), Some("{\"a\":\"x\",\"b\":1}"));
    assert!(warnings.iter().any(|warning| warning.0.starts_with("Specifying an absolute filename")));
    assert!(try_load(&["--object=file:///some/file.json"], &[]).unwrap().1.is_empty());
    assert_eq!(
        error(&["--object=[]"]),
        "Failed to load flag 'object': Failed to load value '[]': Unexpected JSON type parsed"
    );
}

#[test]
fn a_message_is_read_from_json() {
    let domain = r#"{"fault_domain": {"zone": {"name": "z"}, "region": {"name": "r"}}}"#;
    let flags = loaded(&[&format!("--domain={domain}")]);
    let region = flags.domain.as_ref().and_then(|domain| domain.fault_domain.as_ref()).map(|domain| &domain.region.name);
    assert_eq!(region.map(String::as_str), Some("r"));
    assert_eq!(
        flags.effective().get("domain").map(String::as_str),
        Some(r#"{"fault_domain":{"region":{"name":"r"},"zone":{"name":"z"}}}"#)
    );
    assert_eq!(
        error(&["--domain={\"fault_domain\":{}}"]),
        "Failed to load flag 'domain': Failed to load value '{\"fault_domain\":{}}': \
         Missing required fields: fault_domain.region, fault_domain.zone"
    );
    assert_eq!(
        error(&["--domain=nonsense"]),
        "Failed to load flag 'domain': Failed to load value 'nonsense': syntax error at line 1 near: onsense"
    );
}

#[test]
fn some_messages_are_shown_in_protobuf_text_format() {
    let flags = loaded(&[r#"--rules={"disabled_endpoints": {"paths": ["/a\"", "/b"], "unknown": 1}}"#]);
    assert_eq!(flags.rules.as_ref().and_then(|rules| rules.disabled_endpoints.as_ref()).map(|rule| rule.paths.len()), Some(2));
    assert_eq!(
        flags.effective().get("rules").map(String::as_str),
        Some("disabled_endpoints {\n  paths: \"/a\\\"\"\n  paths: \"/b\"\n}\n")
    );
}

#[test]
fn what_is_not_built_yet_can_only_have_its_default() {
    assert_eq!(loaded(&["--later=2048MB"]).later, Bytes::gigabytes(2));
    assert_eq!(
        error(&["--later=1GB"]),
        "Flag 'later' is not supported by this build: only its default can be used"
    );
    assert_eq!(error(&["--unset="]), "Flag 'unset' is not supported by this build: only its default can be used");
}

#[test]
fn sets_refuse_duplicates_and_numbers_refuse_words() {
    assert_eq!(error(&["--names=a,a"]), "Failed to load flag 'names': Failed to load value 'a,a': Duplicate token 'a'");
    assert_eq!(
        error(&["--numbers=1,x"]),
        "Failed to load flag 'numbers': Failed to load value '1,x': \
         Failed to numify 'x': Failed to convert 'x' to number"
    );
}

#[test]
fn the_usage_has_two_columns() {
    // upstream: FlagsTest.Usage
    assert_eq!(loaded(&[]).usage(Some("Wrong")), "Wrong\n\nSee `program --help` for a list of supported flags.");
    let usage = loaded(&[]).usage(None);
    assert!(usage.starts_with("Usage: program [options]\n\n"), "{usage}");
    // The second column starts 5 after the longest name, which is "  --with_alias=VALUE, --a=VALUE".
    for (name, help) in [
        ("--name1=VALUE", "Set name1 (default: ben folds)"),
        ("--[no-]name4", "Set name4"),
        ("--with_alias=VALUE, --a=VALUE", "Set a"),
        ("--unset=VALUE", "Set unset"),
        ("", "Not supported by this build: only the default can be used."),
    ] {
        let name = if name.is_empty() { name.to_owned() } else { format!("  {name}") };
        assert!(usage.contains(&format!("\n{name:36}{help}\n")), "{usage}");
    }
}

#[test]
fn help_and_version_win_over_errors_that_come_later() {
    let run_with = |arguments: &[&str]| with_source(arguments, &[], |source| run(ProgramFlags::defaults(), source));
    let printed = |arguments: &[&str]| match run_with(arguments) {
        Ok(Outcome::Print(text)) => text,
        other => format!("{other:?}"),
    };
    assert_eq!(printed(&["--version"]), "mesos 1.11.0\n");
    let help = printed(&["--help"]);
    assert!(help.contains("--required_flag=VALUE     Must be given. (default: )\n"), "{help}");
    assert!(help.starts_with("Usage: program [options]\n\n  --[no-]help "), "{help}");
    assert!(run_with(&["--aaa", "--help"]).is_err());
    assert_eq!(printed(&["--zzz", "--version"]), "mesos 1.11.0\n");
}

#[test]
fn flags_are_logged_with_quoted_values() {
    let flags = Loaded::from_defaults("x", RequiredFlags::defaults());
    assert_eq!(flags.to_string(), "--required_flag=\"\"");
}

#[test]
fn an_unknown_logging_level_is_refused() {
    let flags = LoggingFlags { logging_level: "DEBUG".to_owned(), ..LoggingFlags::defaults() };
    assert_eq!(
        flags.level().unwrap_err().to_string(),
        "'DEBUG' is not a valid logging level. Possible values for 'logging_level' flag are: 'INFO', 'WARNING', 'ERROR'."
    );
    assert_eq!(LoggingFlags::defaults().level(), Ok(LoggingLevel::Info));
}
