//! What pulls from registries and from archives have in common.

use std::fs::File;
use std::path::Path;
use std::sync::{Arc, Mutex};

use proto::docker::spec::ImageReference;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use crate::Settings;
use crate::downloads::Downloads;
use crate::host::{Access, Host};
use crate::index::Index;
use crate::install::Installer;
use crate::layers::{Layers, Pin};
use crate::shared::lock;
use crate::staging::Staging;

/// The parts of a store that all pulls use.
pub struct Context {
    pub host: Arc<dyn Host>,
    pub settings: Settings,
    pub index: Arc<Index>,
    pub layers: Arc<Layers>,
    pub downloads: Downloads,
    pub installer: Arc<Installer>,
}

/// One attempt to get an image.
pub struct Pull {
    pub context: Arc<Context>,
    /// As the task names it.
    pub name: String,
    /// As the index names it, with the hash of the secret.
    pub reference: ImageReference,
    pub staging: Arc<Staging>,
    pins: Mutex<Vec<Pin>>,
}

impl Pull {
    pub async fn new(
        context: Arc<Context>,
        name: String,
        reference: ImageReference,
    ) -> Result<Arc<Pull>, String> {
        let staging = Staging::create(&context.host, &context.settings.store_dir).await?;
        Ok(Arc::new(Pull {
            context,
            name,
            reference,
            staging,
            pins: Mutex::default(),
        }))
    }

    pub fn host(&self) -> &dyn Host {
        &*self.context.host
    }

    /// Protects a layer or a configuration from pruning during this pull.
    pub fn pin(&self, name: &str) {
        lock(&self.pins).push(self.context.layers.pins.get_or_default(name));
    }

    /// Stores a verified configuration.
    pub async fn store_config(&self, digest: &str, content: Vec<u8>) -> Result<(), String> {
        self.pin(digest);
        let write = move |file: &Path| {
            std::fs::write(file, content).and_then(|()| File::open(file)?.sync_all())
        };
        let written = self
            .host()
            .access(Access::Bulk, &self.staging.path.join(digest), write)
            .await?;
        written
            .map_err(|error| format!("Failed to store '{digest}': {}", stout::strerror(&error)))?;
        self.context
            .layers
            .insert(Arc::clone(&self.staging), digest, None)
            .await
    }
}

/// Concurrent parts of a pull. Dropping it cancels them.
#[derive(Default)]
pub struct Tasks(JoinSet<Option<Result<(), String>>>);

impl Tasks {
    pub fn spawn(
        &mut self,
        host: &dyn Host,
        work: impl Future<Output = Result<(), String>> + Send + 'static,
    ) {
        let (sender, result) = oneshot::channel();
        let work = host
            .current_job()
            .run(Box::pin(async move { drop(sender.send(work.await)) }));
        self.0.spawn(async move {
            work.await;
            result.await.ok()
        });
    }

    /// Waits for all of them, or for the first error.
    pub async fn finish(&mut self) -> Result<(), String> {
        while let Some(done) = self.0.join_next().await {
            done.ok()
                .flatten()
                .ok_or("internal failure: a part of the pull ended")??;
        }
        Ok(())
    }
}
