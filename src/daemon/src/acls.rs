//! The value of `--acls`.

use std::ops::Deref;

use proto::json::Json as _;
use proto::mesos::AcLs;
use stout::flags::{Context, FlagValue, TextMessage};

/// Access control lists each of which exists: one that is ignored would leave a door open.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Acls(TextMessage<AcLs>);

impl Deref for Acls {
    type Target = AcLs;

    fn deref(&self) -> &AcLs {
        &self.0
    }
}

impl FlagValue for Acls {
    fn parse(text: &str, context: &mut Context<'_>) -> Result<Self, String> {
        let mut value = context.json_object(text)?;
        let mut warnings =
            authorizer::check_names(&mut value).map_err(|unknown| unknown.to_string())?;
        warnings.extend(authorizer::surprising_entities(&value));
        for warning in warnings {
            context.warn(format!("Flag 'acls': {warning}"));
        }
        let mut text = String::new();
        value.write(&mut text);
        TextMessage::parse(&text, context).map(Self)
    }

    fn stringify(&self) -> String {
        self.0.stringify()
    }
}
