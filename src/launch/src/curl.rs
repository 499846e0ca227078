//! The configuration that `curl` reads from its standard input. URLs and headers go there, because
//! every user of the machine can read a program's arguments.

/// The arguments that make `curl` read it.
pub const FROM_INPUT: [&str; 2] = ["-K", "-"];

/// One line of the configuration. No value can add another option.
pub fn option(name: &str, value: &str) -> String {
    let escaped = value.replace('\\', "\\\\").replace('"', "\\\"");
    let one_line = escaped.replace('\n', "\\n").replace('\r', "\\r");
    format!("{name} = \"{one_line}\"\n")
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_value_stays_on_its_line_and_in_its_quotes() {
        let line = super::option("url", "a\\\"\r\noutput = b");
        assert_eq!(line.trim_end(), r#"url = "a\\\"\r\noutput = b""#);
    }
}
