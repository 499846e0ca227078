//! `mesos migrate status`.

use cli::mesos::Failure;
use cli::mesos::options::Options;
use cli::mesos::table::Table;
use serde_json::Value;

use super::{fleet, survey};

pub async fn run(options: &Options) -> Result<u8, Failure> {
    let cluster = fleet::connect(options).await?;
    let (names, servers): (Vec<_>, Vec<_>) = fleet::daemons(&cluster).await?.into_iter().unzip();
    let ask = |server| async move { survey::get::<Value>(&server, "/version").await };
    let mut table = Table::new(&["Machine", "Version"], &[]);
    for (name, answer) in names
        .iter()
        .zip(survey::ask_all("Asking daemons", servers, ask).await)
    {
        let answer = answer.unwrap_or_default();
        table.row(&[name, &answer["version"].as_str().unwrap_or("unknown")]);
    }
    table.print(options.output).map(|()| 0)
}
