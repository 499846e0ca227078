//! The value of `--agent_proxy_credentials`.

use stout::flags::{Context, FlagValue};

/// Which agents get a caller's credentials from `/master/agent-proxy` when they ask for them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProxyCredentials {
    /// No agent.
    None,
    /// Agents that authenticated with this master.
    Authenticated,
    /// Every registered agent.
    All,
}

impl FlagValue for ProxyCredentials {
    fn parse(text: &str, _: &mut Context<'_>) -> Result<Self, String> {
        let mut values = [Self::None, Self::Authenticated, Self::All].into_iter();
        values
            .find(|value| value.stringify() == text)
            .ok_or_else(|| "Expecting 'none', 'authenticated' or 'all'".to_owned())
    }

    fn stringify(&self) -> String {
        match self {
            Self::None => "none",
            Self::Authenticated => "authenticated",
            Self::All => "all",
        }
        .to_owned()
    }
}
