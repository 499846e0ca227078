//! Container images.

use super::Host;
use proto::mesos::internal::ImageGcConfig;
use stout::flags::{FlagsError, JsonObject, TextMessage, Warning};
use stout::strings;

const DOCKER_HUB: &str = "https://registry-1.docker.io";

stout::flags! {
    /// Where container images come from, and where they are kept.
    pub struct ImageFlags(host: Host) {
        /// Comma-separated list of image types to support. `DOCKER` requires the
        /// isolators `filesystem/linux` and `docker/runtime`. `APPC` has no effect.
        image_providers: Option<String>, Implemented;
        /// Method of building a root file system from image layers: `overlay`, `copy` or
        /// `bind`. The default is `overlay` if it works, otherwise `copy`.
        image_provisioner_backend: Option<String>, Implemented;
        /// Automatic garbage collection of images, as JSON or a JSON file (protobuf
        /// message `ImageGcConfig`). By default, images are removed only by PRUNE_IMAGES.
        /// Example:
        ///   {"image_disk_headroom": 0.1,
        ///    "image_disk_watch_interval": {"nanoseconds": 3600000000000}}
        image_gc_config: Option<TextMessage<ImageGcConfig>>, Implemented, since Apache(5);
        /// URI prefix for the discovery of appc images, such as `https://`.
        appc_simple_discovery_uri_prefix: String = "http://", WithoutEffect("appc images are not built in");
        /// Directory in which appc images are stored.
        appc_store_dir: String = host.temp("mesos/store/appc"), WithoutEffect("appc images are not built in");
        /// Default source of Docker images for the Mesos containerizer: a registry URL,
        /// or a directory of `docker save` archives, which can be `hdfs://HOST:PORT/PATH`.
        docker_registry: String = DOCKER_HUB, Implemented;
        /// URL of a mirror of Docker Hub for the Mesos containerizer, such as
        /// `https://harbor.example/hub`. Images without a host in their name come only from
        /// there, under one name: `busybox` is `hub/library/busybox`. If the mirror's API is
        /// below a path, end the URL with `/v2`. Overrides `--docker_registry`.
        docker_registry_mirror: Option<String>, Implemented, since Own;
        /// Directory in which the Mesos containerizer stores Docker images. Without this
        /// flag, a new store is `store/docker` in `--work_dir`, and the agent uses the
        /// following default only if that already has images.
        docker_store_dir: String = host.temp("mesos/store/docker"), Implemented;
        /// Docker configuration with registry credentials, as JSON or a JSON file.
        /// Example:
        ///   {"auths": {"https://index.docker.io/v1/": {"auth": "..."}}}
        docker_config: Option<JsonObject>, Implemented, extension super::extensions::docker_config;
        /// Ignore the command, working directory and environment that a Docker image
        /// specifies.
        docker_ignore_runtime: bool = false, Implemented, since Apache(9);
    }
}

impl ImageFlags {
    /// Whether there are docker images.
    pub fn docker(&self) -> bool {
        strings::tokenize(self.image_providers.as_deref().unwrap_or_default(), ",").iter().any(|name| name.eq_ignore_ascii_case("docker"))
    }

    /// Where images without a host in their name come from.
    pub(crate) fn default_registry(&self) -> &str {
        self.docker_registry_mirror.as_ref().unwrap_or(&self.docker_registry).trim()
    }

    pub(crate) fn check(&self) -> Result<(), FlagsError> {
        if self.docker_registry_mirror.is_none() || is_plain_url(self.default_registry()) {
            return Ok(());
        }

        let text = "--docker_registry_mirror must be http[s]://HOST[:PORT][/PATH]; \
                    credentials belong in --docker_config";
        Err(FlagsError::Invalid(text.to_owned()))
    }

    fn mirror_warning(&self) -> Option<Warning> {
        self.docker_registry_mirror.as_ref()?;

        let text = if !self.docker() {
            "Flag 'docker_registry_mirror' has no effect without --image_providers=docker"
        } else if self.docker_registry != DOCKER_HUB {
            "Flag 'docker_registry' has no effect with --docker_registry_mirror"
        } else {
            return None;
        };
        Some(Warning(text.to_owned()))
    }

    /// What is taken and has no effect.
    pub(super) fn warnings(&self) -> Vec<Warning> {
        let names = strings::tokenize(self.image_providers.as_deref().unwrap_or_default(), ",");
        let appc = names.into_iter().find(|name| name.eq_ignore_ascii_case("appc"));
        let text = |name| format!("Flag 'image_providers' has no effect for '{name}': appc images are not built in, and tasks that want one fail; use Docker images");
        appc.map(|name| Warning(text(name))).into_iter().chain(self.mirror_warning()).collect()
    }
}

fn is_plain_url(text: &str) -> bool {
    let Some(("http" | "https", rest)) = text.split_once("://") else { return false };
    let has_host = !rest.is_empty() && !rest.starts_with(['/', ':']);

    has_host && !rest.contains(['@', '?', '#', ',']) && !rest.contains(char::is_whitespace)
}
