//! The built-in replacements for Criteo's command modules: a hook and an isolator that run an operator's scripts.

mod hook;
mod isolator;
mod script;

pub(crate) use self::hook::CommandHook;
pub(crate) use self::isolator::CommandIsolator;
