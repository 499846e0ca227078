//! A subscription to the scheduler API, with the TLS settings and time limits of `mesos`.

use std::time::Duration;

use client::{Failure, Kind, Server};
use libprocess::http::client::Answer;
use libprocess::http::{HeaderMap, HeaderValue};
use proto::recordio::Decoder;
use serde_json::{Value, json};

const PATH: &str = "/master/api/v1/scheduler";
const STREAM_ID: &str = "Mesos-Stream-Id";
/// Three heartbeats.
const SILENCE: Duration = Duration::from_secs(45);

pub struct Session {
    master: Server,
    headers: HeaderMap,
    stream: Answer,
    decoder: Decoder,
    pub framework_id: Value,
}

impl Session {
    pub async fn open(master: Server, info: Value) -> Result<Self, Failure> {
        let mut headers = master.headers()?;
        for name in ["Content-Type", "Accept"] {
            headers.insert(name, HeaderValue::from_static("application/json"));
        }
        let mut call = json!({ "type": "SUBSCRIBE", "subscribe": { "framework_info": info } });
        if let Some(id) = info.get("id") {
            call["framework_id"] = id.clone();
        }
        let response = master
            .post_once(PATH, headers.clone(), call.to_string().into())
            .await?;
        let stream =
            master
                .accepted("SUBSCRIBE", response)
                .await
                .map_err(|failure| match failure.kind {
                    Kind::Denied => {
                        failure.and("--canary-principal gives the canary credentials of its own")
                    }
                    _ => failure,
                })?;
        if let Some(id) = stream.header(STREAM_ID).and_then(|id| id.parse().ok()) {
            headers.insert(STREAM_ID, id);
        }
        let decoder = Decoder::new(client::LARGEST_RESPONSE);
        let mut session = Self {
            master,
            headers,
            stream,
            decoder,
            framework_id: Value::Null,
        };
        while session.framework_id.is_null() {
            session.framework_id = session.next().await?["subscribed"]["framework_id"].clone();
        }
        Ok(session)
    }

    /// The next event. Cancelling it loses none.
    pub async fn next(&mut self) -> Result<Value, Failure> {
        let master = &self.master;
        loop {
            if let Some(record) = self
                .decoder
                .next_record()
                .map_err(|error| master.malformed(error))?
            {
                let event: Value = master.parse(&record)?;
                return match event["error"]["message"].as_str() {
                    Some(message) => Err(Failure::new(format!(
                        "{master} refused the canary: {message}"
                    ))),
                    None => Ok(event),
                };
            }
            let ended = || {
                Kind::Unreachable.because(format!("{master} has ended the canary's subscription"))
            };
            self.decoder.push(
                &master
                    .piece(&mut self.stream, SILENCE)
                    .await?
                    .ok_or_else(ended)?,
            );
        }
    }

    pub async fn call(&self, name: &str, part: Value) -> Result<(), Failure> {
        let mut call = json!({ "type": name, "framework_id": self.framework_id });
        if !part.is_null() {
            call[name.to_lowercase()] = part;
        }
        let response = self
            .master
            .post_once(PATH, self.headers.clone(), call.to_string().into())
            .await?;
        self.master.accepted(name, response).await.map(drop)
    }

    /// Returns when the leader has removed the framework, which ends the stream.
    pub async fn tear_down(&mut self) -> Result<(), Failure> {
        self.call("TEARDOWN", Value::Null).await?;
        let limit = self.master.response_timeout();
        let _ = tokio::time::timeout(limit, async { while self.next().await.is_ok() {} }).await;
        Ok(())
    }
}
