//! Whom a container runs as when its task or its image names a user: that user gets the sandbox, which else is the
//! framework user's alone. Docker resolves names by the image's `/etc/passwd`, and so has to be asked for it.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use proto::json::{self, Value};
use proto::mesos::container_info::DockerInfo;

use super::{Settings, cli};
use crate::concurrency::blocking::{self, Dependency};
use crate::host::gpu::image::{ImageConfig, LABEL};

pub const PASSWD: &str = "/etc/passwd";

/// What an image says about its user, its volumes and GPUs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Image {
    /// `sha256:...`
    pub id: String,
    /// `1234`, `app`, `1234:5678`, or nothing.
    user: String,
    /// Its variables and labels, as far as GPUs need them.
    pub config: ImageConfig,
    /// The paths of its `VOLUME` instructions.
    pub volumes: Vec<String>,
}

impl Image {
    /// A tar archive with one file or link of the image. `name` is a container name that Docker does not know yet.
    async fn read_file(
        &self,
        settings: &Settings,
        name: &str,
        path: &str,
    ) -> Result<String, String> {
        self.copy(settings, name, &settings.docker.copy(name, path))
            .await
    }

    /// The output of `command`, which copies from the container `name`.
    async fn copy(
        &self,
        settings: &Settings,
        name: &str,
        command: &[String],
    ) -> Result<String, String> {
        // A container that never runs: only docker can look into an image.
        cli::run(
            settings,
            &settings.docker.create(name, &self.id, &self.volumes),
        )
        .await?
        .result?;
        let copied = cli::run(settings, command).await;
        cli::run(settings, &settings.docker.remove(name))
            .await?
            .result?;
        let copied = copied?;
        copied.result.map(|()| copied.text)
    }

    /// Reads what docker tells about one image.
    pub fn parse(inspected: &str) -> Option<Image> {
        let Ok(Value::Array(found)) = json::parse_value(inspected.as_bytes()) else {
            return None;
        };
        let Some(Value::Object(image)) = found.first() else {
            return None;
        };
        let text = |value: Option<&Value>| match value {
            Some(Value::String(text)) => text.clone(),
            _ => String::new(),
        };
        let setting = |name: &str| match image.get("Config") {
            Some(Value::Object(config)) => config.get(name),
            _ => None,
        };
        let environment = match setting("Env") {
            Some(Value::Array(entries)) => entries.iter().map(|entry| text(Some(entry))).collect(),
            _ => Vec::new(),
        };
        let labelled =
            matches!(setting("Labels"), Some(Value::Object(labels)) if labels.contains_key(LABEL));
        let volumes = match setting("Volumes") {
            Some(Value::Object(volumes)) => volumes.keys().cloned().collect(),
            _ => Vec::new(),
        };
        Some(Image {
            volumes,
            id: text(image.get("Id")),
            user: text(setting("User")),
            config: ImageConfig {
                environment,
                labelled,
            },
        })
    }
}

/// Gives the sandbox to whom the container runs as. The task's user, who runs the logger, can still write in it.
/// `name` is the container's, which docker does not know yet.
pub async fn give_sandbox(
    settings: &Settings,
    name: &str,
    info: &DockerInfo,
    image: &Image,
    sandbox: &Path,
) -> Result<(), String> {
    let asked = info
        .parameters
        .iter()
        .rev()
        .find(|parameter| parameter.key == "user");
    let user = asked.map_or(image.user.as_str(), |parameter| parameter.value.as_str());
    let user = user.split(':').next().unwrap_or_default();
    if matches!(user, "" | "0" | "root") {
        return Ok(());
    }
    let uid = match user.parse() {
        Ok(uid) => uid,
        Err(_) => look_up(settings, name, image, user).await?,
    };
    let sandbox = sandbox.to_owned();
    blocking::run(Dependency::Local, move || {
        guards::Held::trusted(&sandbox)?.share_with(uid)
    })
    .await?
    .map_err(|error| stout::strerror(&error))
}

/// Images do not change.
static KNOWN: Mutex<BTreeMap<(String, String), u32>> = Mutex::new(BTreeMap::new());

async fn look_up(
    settings: &Settings,
    name: &str,
    image: &Image,
    user: &str,
) -> Result<u32, String> {
    let key = (image.id.clone(), user.to_owned());
    if let Some(uid) = KNOWN
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .get(&key)
    {
        return Ok(*uid);
    }
    let mut archive = image.read_file(settings, name, PASSWD).await?;
    if uid_of(&archive, user).is_none() {
        // The file may be a link, as in images that Nix builds.
        let command = settings.docker.copy_target(name, PASSWD);
        archive = image
            .copy(settings, name, &command)
            .await
            .unwrap_or(archive);
    }
    let uid = uid_of(&archive, user).ok_or_else(|| format!("the image has no user '{user}'"))?;
    KNOWN
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .insert(key, uid);
    Ok(uid)
}

/// From `/etc/passwd` in an archive: the first line follows a head without line ends.
pub fn uid_of(archive: &str, user: &str) -> Option<u32> {
    archive.lines().find_map(|line| {
        let line = line.rsplit('\0').next().unwrap_or(line);
        let mut fields = line.split(':');
        (fields.next() == Some(user)).then(|| fields.nth(1)?.parse().ok())?
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_names_its_user_or_none() {
        let image = |config: &str| {
            Image::parse(&format!(r#"[{{"Id":"sha256:1","Config":{config}}}]"#))
                .unwrap()
                .user
        };
        assert_eq!(image(r#"{"User":"app:5"}"#), "app:5");
        assert_eq!((image("{}"), image("null")), (String::new(), String::new()));
        assert_eq!(Image::parse("[]"), None);
    }

    #[test]
    fn a_user_is_found_in_the_archive_that_docker_gives() {
        let archive =
            "passwd\0\x30644\0\0ustar\0\0root:x:0:0:root:/root:/bin/sh\napp:x:1234:5:::\n\0\0\0";
        assert_eq!(
            (uid_of(archive, "root"), uid_of(archive, "app")),
            (Some(0), Some(1234))
        );
        assert_eq!(uid_of(archive, "nobody"), None);
    }
}
