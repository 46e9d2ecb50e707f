//! A command that is suggested to a person, who may paste it into a shell.
//!
//! Only [`suggest!`](crate::suggest) makes one. Its fixed words are a literal, and a value stays
//! within its word: it is never shell syntax, a flag, or a control sequence of the terminal.
//!
//! A command is one program with its arguments. A message puts `|` or `&&` between two of them.

use std::fmt::{self, Display, Write as _};

/// Makes a [`Command`](crate::internal::Command) from a literal, with a value for each `{}`.
///
/// `suggest!("pontoon why pod/{} -n {}", name, namespace)` begins a command, and
/// `suggest!(command => "--node {}", node)` gives a longer one. Spaces separate the literal's words.
/// A word in single quotes is shown in quotes even if it needs none.
#[doc(hidden)]
#[macro_export]
macro_rules! suggest {
    ($template:literal $(, $value:expr)* $(,)?) => {
        $crate::suggest!($crate::internal::Command::default() => $template $(, $value)*)
    };
    ($start:expr => $template:literal $(, $value:expr)* $(,)?) => {{
        const _: () = $crate::internal::Command::check_template(
            $template,
            <[&str]>::len(&[$(stringify!($value)),*]),
        );
        $start.with_template($template, &[$(&$value),*])
    }};
}

/// A program and its arguments, or a part of them. It is displayed as a POSIX shell takes it, and
/// serialized as the list of its words.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Command(Vec<Word>);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Word {
    text: String,
    /// It begins with a value, and that begins with `-`.
    mimics_flag: bool,
    is_always_quoted: bool,
}

impl Command {
    /// For `suggest!`, which calls it at compile time.
    ///
    /// # Panics
    /// Unless the template has a `{}` for each value, and no other placeholder.
    pub const fn check_template(template: &str, values: usize) {
        let (bytes, mut at, mut placeholders) = (template.as_bytes(), 0, 0);
        while at < bytes.len() {
            if bytes[at] == b'{' {
                assert!(bytes[at + 1] == b'}', "write a placeholder without a name");
                placeholders += 1;
            }
            at += 1;
        }
        assert!(
            placeholders == values,
            "give one value for each placeholder"
        );
    }

    /// For `suggest!`.
    #[must_use]
    pub fn with_template(&self, template: &'static str, values: &[&dyn Display]) -> Self {
        let (mut command, mut values) = (self.clone(), values.iter());
        for pattern in template.split_whitespace() {
            let in_quotes = pattern
                .strip_prefix('\'')
                .and_then(|it| it.strip_suffix('\''));
            let mut pieces = in_quotes.unwrap_or(pattern).split("{}");
            let start = pieces.next().unwrap_or_default();
            let mut text = start.to_owned();
            for (piece, value) in pieces.zip(&mut values) {
                text.push_str(&value.to_string());
                text.push_str(piece);
            }
            command.0.push(Word {
                mimics_flag: start.is_empty() && text.starts_with('-'),
                is_always_quoted: in_quotes.is_some(),
                text,
            });
        }
        command
    }

    /// Adds a word for each value.
    #[must_use]
    pub fn with_values(mut self, values: impl IntoIterator<Item: Display>) -> Self {
        for value in values {
            self.0
                .extend(Self::default().with_template("{}", &[&value]).0);
        }
        self
    }

    /// Adds arguments whose flags are meant as flags, such as those that the user has typed. They
    /// are quoted like all others. A test lists the callers.
    #[must_use]
    pub fn with_argv(mut self, arguments: impl IntoIterator<Item: Into<String>>) -> Self {
        self.0.extend(arguments.into_iter().map(|it| Word {
            text: it.into(),
            mimics_flag: false,
            is_always_quoted: false,
        }));
        self
    }

    /// Adds the words of `rest`.
    #[must_use]
    pub fn followed_by(mut self, rest: &Self) -> Self {
        self.0.extend_from_slice(&rest.0);
        self
    }

    /// Adds `-n NAMESPACE`, unless the namespace is empty.
    #[must_use]
    pub fn in_namespace(self, namespace: &str) -> Self {
        match namespace {
            "" => self,
            _ => self.with_template("-n {}", &[&namespace]),
        }
    }

    /// Puts the flags of `program` before the verb, if both name the same program.
    pub fn add_flags_of(&mut self, program: &Self) {
        if let Some((name, flags)) = program.0.split_first()
            && self.0.first() == Some(name)
        {
            self.0.splice(1..1, flags.iter().cloned());
        }
    }

    /// The word after the program. Call it before `add_flags_of`.
    #[must_use]
    pub fn verb(&self) -> Option<&str> {
        self.0.get(1).map(|it| it.text.as_str())
    }

    /// The words in an order in which no value is read as a flag. Such a value is joined to the
    /// flag before it. Without one, it goes behind `--`, and so do the operands after it.
    fn arranged(&self) -> Vec<Word> {
        let ends_flags = |it: &Word| it.is_flag() && it.text == "--";
        let end = self.0.iter().position(ends_flags);
        let (own, rest) = self.0.split_at(end.unwrap_or(self.0.len()));
        let (mut words, mut operands) = (Vec::<Word>::new(), Vec::new());
        let mut follows_flag = false;
        for word in own {
            let is_operand = !follows_flag && !word.is_flag();
            if is_operand && (word.mimics_flag || !operands.is_empty()) {
                operands.push(word.clone());
            } else if word.mimics_flag
                && let Some(flag) = words.last_mut()
            {
                flag.text = format!("{}={}", flag.text, word.text);
            } else {
                words.push(word.clone());
            }
            follows_flag = word.is_flag() && !word.text.contains('=');
        }
        if end.is_some() || !operands.is_empty() {
            words.extend(Self::default().with_template("--", &[]).0);
        }
        words.extend(operands);
        words.extend(rest.iter().skip(1).cloned());
        words
    }
}

impl Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, word) in self.arranged().iter().enumerate() {
            let space = if at == 0 { "" } else { " " };
            write!(f, "{space}{word}")?;
        }
        Ok(())
    }
}

impl serde::Serialize for Command {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.arranged().into_iter().map(|it| it.text))
    }
}

impl Word {
    fn is_flag(&self) -> bool {
        !self.mimics_flag && self.text.starts_with('-')
    }

    fn is_plain(&self) -> bool {
        let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_./=:,".contains(it);
        // zsh expands `=name`.
        let is_expanded = self.text.starts_with('=') && self.text.len() > 1;
        !self.text.is_empty() && !is_expanded && self.text.chars().all(is_plain)
    }

    /// Writes it as `$'…'` of POSIX.1-2024. A quote is written in octal too, so a shell that lacks
    /// this form still reads one harmless word.
    fn write_escaped(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("$'")?;
        for character in self.text.chars() {
            if steers_terminal(character) || matches!(character, '\'' | '\\') {
                for byte in character.encode_utf8(&mut [0; 4]).bytes() {
                    write!(f, "\\{byte:03o}")?;
                }
            } else {
                f.write_char(character)?;
            }
        }
        f.write_char('\'')
    }
}

impl Display for Word {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.text.contains(steers_terminal) {
            self.write_escaped(f)
        } else if self.is_plain() && !self.is_always_quoted {
            f.write_str(&self.text)
        } else {
            write!(f, "'{}'", self.text.replace('\'', r"'\''"))
        }
    }
}

/// Control characters, and those that are invisible, break a line or change its direction.
fn steers_terminal(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2069}'
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRINTABLE: [&str; 13] = [
        "a=b",
        "",
        "two words",
        "it's",
        "$HOME",
        "`x`;",
        "a; echo x",
        "*",
        "~",
        "\\",
        "#",
        "{}",
        "{a,b}",
    ];
    const UNPRINTABLE: [&str; 4] = ["a\n", "\u{1b}[2J1", "\r\\'; echo x; '", "é\u{9b}\u{202e}"];

    /// The words that `printf` gets from a shell, each before a `|`.
    fn received(shell: &str, values: &[&str]) -> String {
        let line = suggest!("printf %s|").with_values(values).to_string();
        assert!(!line.contains(steers_terminal), "{line:?}");
        let output = std::process::Command::new(shell)
            .args(["-c", &line])
            .output();
        String::from_utf8(output.expect("the shell runs").stdout).expect("it prints UTF-8")
    }

    #[test]
    fn a_shell_gets_each_value_as_it_is() {
        for shell in ["sh", "bash"] {
            assert_eq!(received(shell, &PRINTABLE), PRINTABLE.join("|") + "|");
        }
    }

    #[test]
    fn control_characters_are_shown_as_escapes_and_stay_in_their_word() {
        assert_eq!(received("bash", &UNPRINTABLE), UNPRINTABLE.join("|") + "|");
        let words = received("sh", &UNPRINTABLE).matches('|').count();
        assert_eq!(words, UNPRINTABLE.len());
    }

    #[test]
    fn a_value_does_not_become_a_flag() {
        for (command, line) in [
            (suggest!("p why pod/{}", "-x"), "p why pod/-x"),
            (suggest!("p get {} -n a", "--all"), "p get -n a -- --all"),
            (suggest!("p get a -n {}", "-A"), "p get a -n=-A"),
            (suggest!("p get {} {}", "--", "-A"), "p get -- -- -A"),
            (suggest!("p get {}{}", "", "-A"), "p get -- -A"),
            (suggest!("p set {} a=b -f", "-x"), "p set -f -- -x a=b"),
            (suggest!("p run --a=b {}", "-x"), "p run --a=b -- -x"),
            (suggest!("p exec a -- ls {}", "b"), "p exec a -- ls b"),
        ] {
            assert_eq!(command.to_string(), line);
        }
    }

    #[test]
    fn only_what_needs_quotes_or_asks_for_them_is_quoted() {
        let command = suggest!("ss sport = :{} '{}' {}", 53, "a", "=ls");
        assert_eq!(command.to_string(), "ss sport = :53 'a' '=ls'");
    }

    #[test]
    fn flags_go_before_the_verb_of_their_own_program() {
        let program = suggest!("pontoon --context={}", "a b");
        let (mut own, mut other) = (suggest!("pontoon why"), suggest!("ping"));
        own.add_flags_of(&program);
        other.add_flags_of(&program);
        assert_eq!(own, suggest!(program => "why"));
        assert_eq!(other.to_string(), "ping");
        let words = serde_json::json!(["pontoon", "--context=a b", "why"]);
        assert_eq!(serde_json::json!(own), words);
    }
}
