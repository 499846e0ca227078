//! Which launches ask the registry for their image.

use super::Definition;

#[derive(Clone, Debug, Default, PartialEq)]
pub enum ImageSource {
    /// The agent pulls the image only if it does not have it.
    #[default]
    Store,
    Registry,
    /// The store, because a launch that asked the registry failed with this message.
    Fallback(String),
}

pub struct Pulls {
    /// For the next launches, the last one first.
    planned: Vec<ImageSource>,
    /// The first launches will ask the registry, but their number is not known yet.
    awaits_count: bool,
}

impl Pulls {
    /// The first launches of a service that `is_new` ask the registry if the image has no fixed tag.
    pub fn new(definition: &Definition, is_new: bool) -> Self {
        let mut pulls = Self {
            planned: Vec::new(),
            awaits_count: is_new && definition.has_latest_image() && !definition.no_pull,
        };
        if let Some(count) = definition.replicas().count() {
            pulls.set_first_launches(count);
        }
        pulls
    }

    /// Only the first call counts.
    pub fn set_first_launches(&mut self, count: usize) {
        if std::mem::take(&mut self.awaits_count) {
            self.planned = vec![ImageSource::Registry; count];
        }
    }

    pub fn take(&mut self, definition: &Definition) -> ImageSource {
        self.planned.pop().unwrap_or(match definition.pull {
            true => ImageSource::Registry,
            false => ImageSource::Store,
        })
    }

    pub fn plan(&mut self, source: ImageSource) {
        self.planned.push(source);
    }
}

#[cfg(test)]
mod tests {
    use super::ImageSource::{Registry, Store};
    use super::*;

    #[test]
    fn only_the_first_launch_of_latest_asks_the_registry_without_pull() {
        for (image, expected) in [
            ("shop", [Registry, Store]),
            ("shop:latest", [Registry, Store]),
            ("registry:5000/shop", [Registry, Store]),
            ("registry:5000/shop:1", [Store, Store]),
            ("shop:latest@sha256:00", [Store, Store]),
            ("shop --no-pull", [Store, Store]),
            ("shop:1 --pull", [Registry, Registry]),
        ] {
            let definition = Definition::of(&format!("--image {image}"));
            let mut pulls = Pulls::new(&definition, true);
            assert_eq!(
                [(); 2].map(|()| pulls.take(&definition)),
                expected,
                "{image}"
            );
        }
    }
}
