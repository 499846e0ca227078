//! Principals and their secrets, read from files.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use libprocess::http::passwords::Secrets;
use prost::{Message, Name};
use proto::json::Value;
use proto::mesos::{Credential, Credentials};

/// The key of a principal's second secret. It is not in the schema, so Apache Mesos ignores it.
const PREVIOUS: &str = "previous_secret";

/// Why a file of credentials is of no use; the texts are upstream's.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    #[error("Failed to read credentials file '{0}': {1}")]
    Unreadable(String, String),
    #[error("Credentials file must contain at least one credential")]
    Empty,
    #[error("Failed to parse credentials: {0}")]
    Invalid(String),
}

fn read(path: &Path) -> Result<String, CredentialsError> {
    let shown = || stout::secrets::path(&path.to_string_lossy()).to_owned();
    let text = stout::text::of_file(std::fs::read(path)).map_err(|error| CredentialsError::Unreadable(shown(), error))?;
    if text.is_empty() {
        return Err(CredentialsError::Empty);
    }
    if std::fs::metadata(path).is_ok_and(|file| file.permissions().mode() & 0o007 != 0) {
        tracing::warn!(
            "Permissions on credentials file '{}' are too open; it is recommended that your credentials file is NOT \
             accessible by others",
            path.display()
        );
    }
    Ok(text)
}

/// `{"credentials": [{"principal": ..., "secret": ...}]}`: secrets by principal.
pub fn read_credentials(path: &Path) -> Result<Secrets, CredentialsError> {
    let file = read(path)?;
    let all: Credentials = parse(path, &file, r#"{"credentials": [{"principal": "...", "secret": "..."}]}"#)?;
    let json = stout::flags::json::parse_secret(&file).map_err(CredentialsError::Invalid)?;
    let entries = match field(&json, "credentials") {
        Some(Value::Array(entries)) => entries.as_slice(),
        _ => &[],
    };
    let mut secrets: Secrets = all.credentials.into_iter().map(|one| (one.principal, vec![one.secret.unwrap_or_default()])).collect();
    for entry in entries {
        let Some(Value::String(principal)) = field(entry, "principal") else { continue };
        let Some(own) = secrets.get_mut(principal) else { continue };
        // Only the last entry of a principal counts.
        own.truncate(1);
        match field(entry, PREVIOUS) {
            Some(Value::String(previous)) if !previous.is_empty() => own.push(previous.clone()),
            // An unset variable in a template must not allow the empty password.
            Some(Value::String(_) | Value::Null) | None => {}
            Some(_) => return Err(CredentialsError::Invalid(format!("'{PREVIOUS}' must be a string"))),
        }
    }
    for principal in principals_without_secret(&secrets) {
        tracing::warn!(
            "In credentials file '{}': the secret of principal '{}' is empty or missing, so anyone can authenticate as it without a password",
            path.display(),
            stout::strings::untrusted(&principal)
        );
    }
    Ok(secrets)
}

/// The principals for which the empty password is accepted, as in Apache Mesos.
pub fn principals_without_secret(secrets: &Secrets) -> Vec<String> {
    let open = secrets.iter().filter(|(_, own)| own.iter().any(String::is_empty));
    open.map(|(principal, _)| principal.clone()).collect()
}

fn field<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    let Value::Object(fields) = object else { return None };
    fields.get(name)
}

/// `{"principal": ..., "secret": ...}`
pub fn read_credential(path: &Path) -> Result<Credential, CredentialsError> {
    let credential: Credential = parse(path, &read(path)?, r#"{"principal": "...", "secret": "..."}"#)?;
    if credential.secret().is_empty() {
        let principal = stout::strings::untrusted(&credential.principal);
        tracing::warn!("In credentials file '{}': the secret of principal '{principal}' is empty or missing", path.display());
    }
    Ok(credential)
}

/// The error shows no value of the file: that ends in logs.
fn parse<T: Message + Default + Name>(path: &Path, file: &str, wanted: &str) -> Result<T, CredentialsError> {
    let warn = |remark: String| {
        if !remark.contains(&format!("].{PREVIOUS}' is ignored")) {
            tracing::warn!("In credentials file '{}': {remark}", path.display());
        }
    };
    stout::flags::json::message(file.as_bytes(), warn).map_err(|text| CredentialsError::Invalid(format!("{text}, expecting {wanted}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn saved(content: &[u8]) -> tempfile::TempPath {
        let path = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        std::fs::write(&path, content).unwrap();
        path
    }

    #[test]
    fn an_error_says_what_is_wanted_and_shows_no_secret() {
        for content in ["ops hunter2", r#"{"principal": "ops", "secret": hunter2}"#, r#"{"principal": ["hunter2"]}"#, r#"{"principa": "hunter2"}"#] {
            let path = saved(content.as_bytes());
            for error in [read_credential(&path).unwrap_err(), read_credentials(&path).map(drop).err().unwrap_or(CredentialsError::Empty)] {
                assert!(!error.to_string().contains("hunter2"), "{error}");
            }
            assert!(read_credential(&path).unwrap_err().to_string().contains(r#""secret": "..."}"#));
        }
    }

    #[test]
    fn a_secret_in_latin_1_is_refused_and_not_altered() {
        let error = read_credential(&saved(b"{\"principal\": \"ops\",\n\"secret\": \"hunter2\xe9\"}")).unwrap_err().to_string();
        assert!(error.contains("line 2: a character is not in UTF-8") && !error.contains("hunter2"), "{error}");
    }

    #[test]
    fn a_byte_order_mark_is_no_mistake() {
        let path = saved("\u{feff}{\"principal\": \"ops\", \"secret\": \"hunter2\"}\r\n".as_bytes());
        assert_eq!(read_credential(&path).unwrap().principal, "ops");
    }
}
