//! Settings, from their table.

use super::{check, table};
use crate::config::{settings::Setting, table::GROUPS};

const HEAD: &str = "\
# Settings

You can give each setting of `pontoon dev`, `server` and `agent` in three ways. The first one wins:

1. a flag, such as `--data-dir`
2. an environment variable that is not empty, such as `PONTOON_DATA_DIR`
3. a line of the YAML file that `--config` or `PONTOON_CONFIG` names

```yaml
data-dir: /var/lib/pontoon
new-formats: off
tls-san: [api.example.com, 203.0.113.7]
```

Values are taken as typed: `off`, `no` and `010` stay these words. A key without a value, or with `null`,
keeps its default. A list has commas, or is a YAML list, or a repeated flag. Relative paths begin at the
working directory. An unknown or repeated key is an error, and a key of another command gives a warning.
Settings are read at the start.

`pontoon config show server --config FILE` checks the values, and prints each with its source. It takes
`dev` and `agent` too. What holds for the whole cluster is set with [labels](annotations.md).
";

fn row(setting: &Setting) -> [String; 4] {
    let roles: Vec<&str> = setting.roles.iter().map(|role| role.name()).collect();
    let meaning = match setting.default {
        "" => setting.help.to_owned(),
        default => format!("{} [default: `{default}`]", setting.help),
    };
    [
        format!("`{}: {}`", setting.name, setting.value),
        roles.join(", "),
        meaning,
        format!("`{}`", setting.variable()),
    ]
}

#[test]
fn the_page_is_current() {
    let mut page = HEAD.to_owned();
    for (heading, settings) in GROUPS {
        page += &format!("\n## {heading}\n");
        page += &table(
            ["setting", "of", "meaning", "variable"],
            settings.iter().map(row),
        );
    }
    check("settings", &page);
}
