//! Flags that earlier agents read differently: what such an agent checkpointed is still this agent.
//!
//! A checkpoint can have the blanks that editors put around a value in a file, an empty host name,
//! or a hexadecimal attribute as a number. An agent that refused it would lose its tasks.

use proto::mesos::{Attribute, SlaveInfo, value};

/// The checkpointed info as `current`, made from the same flags, would have been written. `current` keeps the host name under
/// which masters know the agent: they send away who comes back under another.
pub(crate) fn reconcile(previous: &SlaveInfo, current: &mut SlaveInfo) -> SlaveInfo {
    let mut read_anew = previous.clone();
    let name = previous.hostname.trim();
    if name.is_empty() || name == current.hostname.trim() {
        current.hostname.clone_from(&previous.hostname);
    }
    if previous.attributes.len() == current.attributes.len()
        && previous
            .attributes
            .iter()
            .zip(&current.attributes)
            .all(|(earlier, now)| earlier == now || read_differently(earlier, now))
    {
        read_anew.attributes.clone_from(&current.attributes);
    }
    read_anew
}

/// Whether an earlier agent would have made `earlier` of the text that is `now`.
fn read_differently(earlier: &Attribute, now: &Attribute) -> bool {
    let Some(text) = now.text.as_ref().map(|text| text.value.as_str()) else {
        return false;
    };
    earlier.name.trim_start_matches('\u{feff}') == now.name
        && match earlier.r#type() {
            value::Type::Text => earlier
                .text
                .as_ref()
                .is_some_and(|earlier| earlier.value.trim_end() == text),
            value::Type::Scalar => {
                earlier.scalar.as_ref().map(|scalar| scalar.value) == hexadecimal(text)
            }
            value::Type::Ranges | value::Type::Set => false,
        }
}

fn hexadecimal(text: &str) -> Option<f64> {
    let (sign, digits) = text
        .strip_prefix('-')
        .map_or((1.0, text), |rest| (-1.0, rest));
    let digits = digits
        .strip_prefix("0x")
        .or_else(|| digits.strip_prefix("0X"))?;
    u64::from_str_radix(digits, 16)
        .ok()
        .map(|value| sign * value as f64)
}

#[cfg(test)]
mod tests {
    use resources::Attributes;

    use super::*;

    fn info(hostname: &str, attributes: &str) -> SlaveInfo {
        let attributes = Attributes::parse(attributes).unwrap().to_proto();
        SlaveInfo {
            hostname: hostname.to_owned(),
            attributes,
            ..SlaveInfo::default()
        }
    }

    #[test]
    fn a_number_that_is_text_now_is_the_same_attribute() {
        let mut current = info("h", "rack:a;pci:0x10de");
        let read_anew = reconcile(&info("h", "rack:a;pci:4318"), &mut current);
        assert_eq!(read_anew, current);
        assert_eq!(current, info("h", "rack:a;pci:0x10de"));
    }

    #[test]
    fn line_ends_of_a_file_are_no_difference() {
        let mut current = info("host", "rack:a;u:1");
        let read_anew = reconcile(&info("host\n", "rack:a\r;u:1"), &mut current);
        assert_eq!(read_anew, current);
        assert_eq!(current.hostname, "host\n", "masters know it by that name");
    }

    #[test]
    fn an_agent_without_a_name_stays_without() {
        let mut current = info("found.out", "");
        assert_eq!(reconcile(&info("", ""), &mut current), current);
        assert_eq!(current.hostname, "");
    }

    #[test]
    fn other_flags_are_another_agent() {
        for other in [
            info("other", "pci:4318"),
            info("h", "pci:4319"),
            info("h", "x:4318"),
            info("h", "pci:4318;a:b"),
        ] {
            let mut current = info("h", "pci:0x10de");
            assert_ne!(reconcile(&other, &mut current), current, "{other:?}");
        }
    }
}
