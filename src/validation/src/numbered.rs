//! Which reregistration a message is or answers, or which one a launch follows.
//!
//! The schema has no field for this, so it travels in a tag beside the message. Apache Mesos
//! sends none, and ignores it.

use bytes::Bytes;
use proto::{DecodeError, Member, UnknownFields};

/// Names one report of an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReportId {
    /// Random, and fixed for the life of the agent's process.
    pub process: u64,
    /// Counts that process's reports from 1. A retry of an unanswered one keeps its number.
    pub number: u64,
}

impl From<[u64; 2]> for ReportId {
    fn from([process, number]: [u64; 2]) -> Self {
        Self { process, number }
    }
}

impl From<ReportId> for [u64; 2] {
    fn from(id: ReportId) -> Self {
        [id.process, id.number]
    }
}

/// A message with the report that its tag names. Only the message is part of the body.
#[derive(Clone, Debug, PartialEq)]
pub struct Numbered<M> {
    pub message: M,
    pub report: Option<ReportId>,
}

impl<M> From<M> for Numbered<M> {
    fn from(message: M) -> Self {
        Self {
            message,
            report: None,
        }
    }
}

impl<M: Member> Member for Numbered<M> {
    type Wire = M::Wire;

    fn from_body(body: Bytes) -> Result<Self, DecodeError> {
        M::from_body(body).map(Self::from)
    }

    fn from_body_reporting(body: Bytes, unknown: &mut UnknownFields) -> Result<Self, DecodeError> {
        M::from_body_reporting(body, unknown).map(Self::from)
    }

    fn to_body(&self) -> Vec<u8> {
        self.message.to_body()
    }
}
