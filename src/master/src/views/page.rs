//! A JSON body that consists of new text and of cached parts, which are sent without being copied.

use std::sync::Arc;

use libprocess::http::{Part, Parts};
use proto::json::{self, Array, Object};

use super::cache::Cache;

/// The cached parts of a body, each with its position in the new text.
#[derive(Default)]
pub struct Page(Vec<(usize, Arc<Part>)>);

impl Page {
    /// The object that has these `fields`. `room` is the expected length of the new text.
    pub fn object(
        cache: &Cache,
        room: usize,
        fields: impl FnOnce(&mut Object<'_>, &mut Page),
    ) -> Parts {
        let (mut text, mut page) = (cache.buffer(room), Page::default());
        json::write_object(&mut text, |object| fields(object, &mut page));
        let (text, mut parts, mut start) = (cache.body(text), Vec::new(), 0);
        for (position, part) in page.0 {
            parts.extend([Part::new(text.slice(start..position)), part]);
            start = position;
        }
        parts.push(Part::new(text.slice(start..)));
        parts.into()
    }

    /// Appends a part that holds one or more elements, to an array of this page.
    pub fn elements(&mut self, array: &mut Array<'_>, part: &Arc<Part>) {
        array.written(|text| self.0.push((text.len(), part.clone())));
    }
}
