//! Resources that earlier agents read as numbers: `x:0x10` is text, which no resource can be, but an agent that was checkpointed
//! with 16 has to find itself again.

use std::path::Path;

use containerizer::Machine;

/// The same resources in decimal; `None` if none of them is hexadecimal.
fn in_decimal(text: &str) -> Option<String> {
    let mut found = false;
    let decimal = |entry: &str| {
        let (name, value) = entry.split_once(':')?;
        let digits = value
            .trim()
            .strip_prefix("0x")
            .or_else(|| value.trim().strip_prefix("0X"))?;
        Some(format!("{name}:{}", u64::from_str_radix(digits, 16).ok()?))
    };
    let entries = text.split(';').map(|entry| {
        let decimal = decimal(entry);
        found |= decimal.is_some();
        decimal.unwrap_or_else(|| entry.to_owned())
    });
    let text = entries.collect::<Vec<_>>().join(";");
    found.then_some(text)
}

/// What an agent that left its state in `work_dir` made of these resources, where it is not what they say. Another machine may have such state.
pub fn as_checkpointed(text: &str, work_dir: &Path, machine: &Machine) -> Option<String> {
    in_decimal(text).filter(|_| !machine.is_local() || work_dir.join("meta/slaves/latest").exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_hexadecimal_values_are_written_anew() {
        assert_eq!(
            in_decimal("cpus:4;x(role): 0x10 ;ports:[1-2]"),
            Some("cpus:4;x(role):16;ports:[1-2]".to_owned())
        );
        assert_eq!(in_decimal("cpus:4;set:{0x10,0x11}"), None);
        assert_eq!(
            as_checkpointed("x:0x10", Path::new("/nowhere"), &Machine::local()),
            None
        );
    }
}
