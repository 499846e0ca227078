//! Flags whose value is a protobuf message written in JSON.
//!
//! Upstream: `src/common/parse.hpp`, `src/messages/flags.hpp`.

use super::value::{Context, FlagValue};
use proto::json::{Json as _, Sorted};
use prost::{Message, Name};
use std::ops::Deref;

/// A message that `/flags` shows as JSON with sorted members.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct JsonMessage<M>(pub M);

impl<M> Deref for JsonMessage<M> {
    type Target = M;

    fn deref(&self) -> &M {
        &self.0
    }
}

impl<M: Message + Name + Default> FlagValue for JsonMessage<M> {
    fn parse(text: &str, context: &mut Context<'_>) -> Result<Self, String> {
        let value = context.json_object(text)?;
        context.message(&value).map(Self)
    }

    fn stringify(&self) -> String {
        let mut text = String::new();
        Sorted(&self.0).write(&mut text);
        text
    }
}

/// A message that `/flags` shows in protobuf's text format.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TextMessage<M>(M);

impl<M> Deref for TextMessage<M> {
    type Target = M;

    fn deref(&self) -> &M {
        &self.0
    }
}

impl<M: Message + Name + Default> FlagValue for TextMessage<M> {
    fn parse(text: &str, context: &mut Context<'_>) -> Result<Self, String> {
        let value = context.json_object(text)?;
        context.message(&value).map(Self)
    }

    fn stringify(&self) -> String {
        proto::debug_string(&self.0)
    }
}
