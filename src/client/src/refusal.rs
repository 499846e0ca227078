//! Turns a response that is not a success into a failure with its cause and remedy.

use libprocess::http::client::Answer;

use crate::{Access, Failure, Kind, Server};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    pub status: u16,
    /// Trimmed, and cut off if it is long.
    pub body: String,
}

impl Refusal {
    /// Whether `--firewall_rules` refused the request, so that no ACL or password would help.
    pub(crate) fn is_by_firewall_rule(&self) -> bool {
        self.status == 403
            && self.body.starts_with("Endpoint '")
            && self.body.ends_with("' is disabled")
    }
}

impl Access {
    /// Names invisible characters in the secret, a likely cause of its rejection.
    fn secret_hint(&self) -> &'static str {
        match self.credential.as_ref().map_or("", |(_, secret)| secret) {
            "" => ": the secret is empty",
            secret if secret.trim() != secret => {
                ": the secret begins or ends with whitespace, which was sent as part of it"
            }
            secret if secret.contains(['\r', '\n']) => ": the secret has more than one line",
            _ => "",
        }
    }
}

impl Server {
    /// Passes a successful response, and explains any other. `what` names the request.
    pub async fn accepted(&self, what: &str, response: Answer) -> Result<Answer, Failure> {
        let status = response.status;
        if status.is_success() {
            return Ok(response);
        }
        let body = self.body(response).await.unwrap_or_default();
        let text: String = String::from_utf8_lossy(&body)
            .trim()
            .chars()
            .take(2000)
            .collect();
        let says_more = !text.is_empty() && !text.starts_with(status.as_str());
        let detail = if says_more {
            format!(": {text}")
        } else {
            String::new()
        };
        let principal = self
            .access
            .credential
            .as_ref()
            .map(|(principal, _)| principal);
        let refusal = Refusal {
            status: status.as_u16(),
            body: text,
        };
        let hint = if refusal.is_by_firewall_rule() {
            " by its --firewall_rules".to_owned()
        } else {
            super::acl_names::hint(what)
        };
        let (kind, sentence) = match (status.as_u16(), principal) {
            (401, Some(who)) => (
                Kind::Denied,
                format!(
                    "does not accept the credentials of '{who}'{}",
                    self.access.secret_hint()
                ),
            ),
            (401, None) => {
                // For an agent, --principal alone does nothing if its secret is saved for the masters.
                let remedy = match self.kind() {
                    "agent" => "use [agent] in the settings file, or --principal and --secret-file",
                    _ => "use --principal, or [master] in the settings file",
                };
                (Kind::Denied, format!("requires credentials: {remedy}"))
            }
            (403, Some(who)) => (
                Kind::Denied,
                format!("does not allow {what} for '{who}'{detail}{hint}"),
            ),
            (403, None) => (Kind::Denied, format!("does not allow {what}{detail}{hint}")),
            (404, _) => (Kind::NotFound, format!("has no {what} (404){detail}")),
            (501, _) => (Kind::Other, format!("does not implement {what}")),
            (502..=504, _) => (Kind::Unreachable, format!("cannot serve {what}{detail}")),
            (code, _) => (Kind::Other, format!("refused {what} ({code}){detail}")),
        };
        let mut failure = kind.because(format!("{self} {sentence}"));
        failure.refusal = Some(refusal);
        // 503 has been waited out already, and 504 means that a proxy's time limit has expired.
        Err(failure.transient_if(matches!(status.as_u16(), 429 | 500 | 502)))
    }
}
