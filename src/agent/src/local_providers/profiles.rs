//! What disk profiles mean: those that the module `org_apache_mesos_UriDiskProfileAdaptor` reads from a file or a web server,
//! or none.
//!
//! Upstream: src/resource_provider/storage/{uri_disk_profile_adaptor,disk_profile_utils}.cpp.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use agent_core::storage_provider::Profile;
use containerizer::program::{self, curl};
use proto::csi::v0::volume_capability::AccessType;
use proto::evolve::reinterpret;
use proto::mesos::ResourceProviderInfo;
use proto::mesos::resource_provider::DiskProfileMapping;
use proto::mesos::resource_provider::disk_profile_mapping::{CsiManifest, csi_manifest::Selector};
use tokio::sync::watch;

const FETCH_TIMEOUT: Duration = Duration::from_secs(60);
/// Until the first success: providers wait for their profiles, whatever the `poll_interval`.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

type Known = BTreeMap<String, CsiManifest>;

/// The profiles at any time; `None` until they were read.
#[derive(Clone)]
pub struct Profiles(watch::Receiver<Option<Arc<Known>>>);

/// Where to read them.
#[derive(Debug, Clone, PartialEq)]
pub struct Source {
    uri: String,
    /// Without it they are read once.
    interval: Option<Duration>,
}

impl Source {
    /// From the parameters of the module.
    pub fn new(parameters: Vec<(String, String)>) -> Result<Self, String> {
        let mut source = Self { uri: String::new(), interval: None };
        for (key, value) in parameters {
            let duration = || value.parse::<stout::Duration>().map_err(|error| format!("Failed to load value '{value}' of '{key}': {error}"));
            match key.as_str() {
                "uri" => source.uri = value.trim().to_owned(),
                "poll_interval" => source.interval = Some(duration()?.to_std()).filter(|interval| !interval.is_zero()),
                // It spares servers that many agents ask; what is new is known at once here.
                "max_random_wait" => drop(duration()?),
                _ => return Err(format!("Failed to load unknown flag '{key}'")),
            }
        }
        if source.uri.is_empty() { Err("Flag 'uri' is required, but it was not provided".to_owned()) } else { Ok(source) }
    }

    async fn read(&self) -> Result<Known, String> {
        let text = if self.uri.starts_with("http") {
            let config = curl::option("url", &self.uri);
            let curl = program::call("curl").args(["-sSfLg"]).args(curl::FROM_INPUT).input(config);
            let fetched = program::run(curl.timeout(FETCH_TIMEOUT)).await;
            let fetched = fetched.map_err(|error| format!("curl: {error}"))?;
            if !fetched.status.success() {
                return Err(fetched.stderr.trim().to_owned());
            }
            fetched.stdout
        } else {
            let path = self.uri.strip_prefix("file://").unwrap_or(&self.uri);
            tokio::fs::read(path).await.map_err(|error| stout::strerror(&error))?
        };
        parse(&text)
    }
}

fn parse(text: &[u8]) -> Result<Known, String> {
    let text = stout::text::decode_lossy(text);
    let mapping: DiskProfileMapping = stout::flags::json::message(text.as_bytes(), |remark| tracing::warn!("In the disk profiles: {remark}"))
        .map_err(|error| format!("Failed to parse DiskProfileMapping message: {error}"))?;
    for (name, profile) in &mapping.profile_matrix {
        validate(profile).map_err(|error| format!("Fetched profile mapping failed validation with: Profile '{name}' {error}"))?;
    }
    Ok(mapping.profile_matrix)
}

fn validate(profile: &CsiManifest) -> Result<(), &'static str> {
    match &profile.selector {
        None => return Err("has no valid selector: Expecting a selector to be present"),
        Some(Selector::ResourceProviderSelector(selector))
            if selector.resource_providers.iter().any(|provider| provider.r#type.is_empty() || provider.name.is_empty()) =>
        {
            return Err("has no valid selector: 'type' and 'name' are required fields for ResourceProviderSelector");
        }
        Some(Selector::CsiPluginTypeSelector(selector)) if selector.plugin_type.is_empty() => {
            return Err("has no valid selector: 'plugin_type' is a required field for CSIPluginTypeSelector");
        }
        Some(Selector::ResourceProviderSelector(_) | Selector::CsiPluginTypeSelector(_)) => {}
    }
    let capability = profile.volume_capabilities.as_ref().ok_or("is missing the required field 'volume_capabilities'")?;
    if let Some(AccessType::Mount(mount)) = &capability.access_type
        && mount.mount_flags.iter().map(String::len).sum::<usize>() > 4096
    {
        return Err("has an invalid VolumeCapability: Size of 'mount_flags' may not exceed 4 KB");
    }
    match capability.access_mode.map(|access| access.mode) {
        None => Err("has an invalid VolumeCapability: 'access_mode' is a required field"),
        Some(0) => Err("has an invalid VolumeCapability: 'access_mode.mode' is unknown or not set"),
        Some(_) => Ok(()),
    }
}

/// Whether a profile that is known stays what it is in the new mapping: disks were made by it.
fn keeps_its_word(seen: &Known, new: &Known) -> Result<(), String> {
    let changed = new.iter().find(|(name, profile)| {
        let same = |old: &CsiManifest| {
            old.volume_capabilities == profile.volume_capabilities && old.create_parameters == profile.create_parameters
        };
        seen.get(*name).is_some_and(|old| !same(old))
    });
    changed.map_or(Ok(()), |(name, _)| Err(format!("profile '{name}' does not match earlier data; the mapping is ignored entirely")))
}

impl Profiles {
    /// Those of a source, or none ever.
    pub fn follow(source: Option<Source>) -> Self {
        let (tell, profiles) = watch::channel(source.is_none().then(Arc::default));
        tokio::spawn(async move {
            let Some(source) = source else { return tell.closed().await };
            let mut seen = Known::new();
            while !tell.is_closed() {
                match source.read().await.and_then(|new| keeps_its_word(&seen, &new).map(|()| new)) {
                    Ok(new) => {
                        seen.extend(new.clone());
                        tell.send_replace(Some(Arc::new(new)));
                    }
                    Err(error) => tracing::warn!("Failed to poll disk profiles: {error}"),
                }

                let retry = tell.borrow().is_none().then_some(RETRY_INTERVAL);
                match source.interval.into_iter().chain(retry).min() {
                    Some(interval) => tokio::time::sleep(interval).await,
                    None => tell.closed().await,
                }
            }
        });
        Self(profiles)
    }

    /// As if they had changed just now.
    pub fn look_again(&mut self) {
        self.0.mark_changed();
    }

    /// Comes back when they were read again.
    pub async fn changed(&mut self) {
        if self.0.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Those that are for this provider.
    pub fn of(&mut self, info: &ResourceProviderInfo) -> Option<BTreeMap<String, Profile>> {
        let meant = |profile: &CsiManifest| match &profile.selector {
            Some(Selector::ResourceProviderSelector(selector)) => {
                selector.resource_providers.iter().any(|provider| provider.r#type == info.r#type && provider.name == info.name)
            }
            Some(Selector::CsiPluginTypeSelector(selector)) => {
                info.storage.as_ref().is_some_and(|storage| storage.plugin.r#type == selector.plugin_type)
            }
            None => false,
        };
        let known = self.0.borrow_and_update().clone()?;
        let profile = |(name, profile): (&String, &CsiManifest)| {
            let capability = reinterpret(profile.volume_capabilities.as_ref()?);
            Some((name.clone(), Profile { capability, parameters: profile.create_parameters.clone() }))
        };
        Some(known.iter().filter(|(_, profile)| meant(profile)).filter_map(profile).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAPPING: &str = r#"{"profile_matrix": {"fast": {"csi_plugin_type_selector": {"plugin_type": "p"},
        "volume_capabilities": {"mount": {"fs_type": "xfs"}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}}, "create_parameters": {"a": "b"}}}}"#;

    // upstream: UriDiskProfileAdaptorTest.ParseExample, UriDiskProfileAdaptorTest.ParseInvalids
    #[test]
    fn a_mapping_is_taken_whole_or_not_at_all() {
        let fast = &parse(MAPPING.as_bytes()).unwrap()["fast"];
        assert_eq!(fast.create_parameters["a"], "b");
        assert!(matches!(fast.volume_capabilities.as_ref().unwrap().access_type, Some(AccessType::Mount(_))));
        for (from, to, error) in [
            ("csi_plugin_type_selector", "x", "a selector to be present"),
            (r#""plugin_type": "p""#, "", "'plugin_type' is a required field"),
            ("volume_capabilities", "x", "'volume_capabilities'"),
            ("SINGLE_NODE_WRITER", "UNKNOWN", "'access_mode.mode'"),
        ] {
            let found = parse(MAPPING.replace(from, to).as_bytes()).unwrap_err();
            assert!(found.contains(error), "{found}");
        }
    }

    #[test]
    fn what_a_profile_means_never_changes() {
        let seen = parse(MAPPING.as_bytes()).unwrap();
        assert!(keeps_its_word(&seen, &seen).is_ok() && keeps_its_word(&seen, &Known::new()).is_ok());
        assert!(keeps_its_word(&seen, &parse(MAPPING.replace("xfs", "ext4").as_bytes()).unwrap()).is_err());
    }
}
