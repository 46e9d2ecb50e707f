//! Files of variables, a line `NAME=VALUE` each, by kubectl's rules: a value is taken as it stands,
//! quotes included, and a name without `=` takes its value from the environment.

use crate::error::CliError;
use pontoon_api::text::lines;
use pontoon_operations::internal::files;

/// The variables of a file. `variable` reads the environment.
pub(super) fn parse(
    source: &str,
    bytes: &[u8],
    variable: fn(&str) -> Option<String>,
) -> Result<Vec<(String, String)>, CliError> {
    let text = files::text(source, bytes)?;
    let mut variables = Vec::new();
    for (index, line) in lines(&text).enumerate() {
        let line = line.trim_start();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (name, value) = match line.split_once('=') {
            Some((name, value)) => (name, value.to_owned()),
            None => (line, variable(line).unwrap_or_default()),
        };
        if !is_name(name) {
            return Err(CliError::hinted(
                format!(
                    "{source}: line {}: {name:?} is not a valid name of a variable",
                    index + 1
                ),
                "write NAME=VALUE. A name has letters, digits, '_', '-' and '.', and does not begin with a digit",
            ));
        }
        variables.push((name.to_owned(), value));
    }
    Ok(variables)
}

fn is_name(name: &str) -> bool {
    let fine = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    !name.is_empty()
        && name.chars().all(fine)
        && !name.starts_with(|c: char| c.is_ascii_digit())
        && name != "."
        && !name.starts_with("..")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn read(bytes: &[u8]) -> Result<Vec<(String, String)>, CliError> {
        parse("app.env", bytes, |name| {
            (name == "FROM_OUTSIDE").then(|| "yes".to_owned())
        })
    }

    fn utf16(text: &str) -> Vec<u8> {
        let units = text.encode_utf16().flat_map(u16::to_le_bytes);
        [0xff, 0xfe].into_iter().chain(units).collect()
    }

    #[test]
    fn every_way_to_save_a_file_gives_the_same_variables() {
        let text = "# comment\nFIRST=a=b\n\n  SECOND=\"q\" \nEMPTY=\n";
        let expected = [("FIRST", "a=b"), ("SECOND", "\"q\" "), ("EMPTY", "")]
            .map(|(name, value)| (name.to_owned(), value.to_owned()));
        for bytes in [
            text.as_bytes().to_vec(),
            text.replace("# comment\n", "\u{feff}").into_bytes(),
            text.replace('\n', "\r\n").into_bytes(),
            text.replace('\n', "\r").into_bytes(),
            utf16(text),
            utf16(&text.replace('\n', "\r\n")),
        ] {
            assert_eq!(read(&bytes).unwrap(), expected, "{bytes:?}");
        }
    }

    #[test]
    fn a_name_without_a_value_takes_that_of_the_environment() {
        let read = read(b"FROM_OUTSIDE\nUNSET\n").unwrap();
        let values: Vec<&str> = read.iter().map(|(_, value)| value.as_str()).collect();
        assert_eq!(values, ["yes", ""]);
    }

    #[test]
    fn what_cannot_be_read_is_refused_by_line() {
        let error = read(b"A=1\nB=Stra\xdfe nach K\xf6ln\n").unwrap_err();
        assert!(
            error.to_string().starts_with(
                "error parsing app.env: line 2 is not UTF-8. The file looks like windows-1252"
            ),
            "{error}"
        );
        for wrong in ["export A=1", "1A=1", "=1", "A B", "..=1", "\u{e4}=1"] {
            let error = read(format!("A=1\n{wrong}\n").as_bytes()).unwrap_err();
            assert!(
                error.to_string().starts_with("app.env: line 2: "),
                "{error}"
            );
        }
    }
}
