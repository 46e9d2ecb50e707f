//! `explain`: the fields of a type, in kubectl's layout. It asks no server: this program has the
//! types of every kind.

use crate::{console::Console, error::CliError, exit};
use pontoon_api::schema::{Definitions, REFERENCE};
use pontoon_api::{KindRef, Revision};
use pontoon_custom::Definition;
use pontoon_operations::internal::{Catalog, Session};
use pontoon_types::internal::suggest;
use serde_json::{Map, Value};
use std::sync::Arc;

/// Columns of a line of text.
const WIDTH: usize = 80;

/// Arguments of `explain`.
#[derive(Debug, clap::Args)]
pub struct ExplainArgs {
    /// A type, and the path of a field, such as pods.spec.containers.
    #[arg(value_name = "TYPE[.FIELD...]")]
    pub path: String,
    /// Print the fields of fields, too, without their descriptions.
    #[arg(long)]
    pub recursive: bool,
    /// The group and version of the type, such as apps/v1.
    #[arg(long, value_name = "GROUP/VERSION")]
    pub api_version: Option<String>,
}

impl ExplainArgs {
    /// A built-in kind is explained without a cluster, a custom one from its definition.
    async fn kind(
        &self,
        word: &str,
        open: impl FnOnce() -> Result<Session, CliError>,
    ) -> Result<KindRef, CliError> {
        let narrowed = |mut catalog: Catalog| {
            if let Some(version) = &self.api_version {
                catalog.0.retain(|found| found.api_version() == *version);
            }
            catalog
        };
        let catalog = narrowed(Catalog::builtin());
        if let Some(kind) = catalog.find(word).and_then(|found| found.builtin()) {
            return Ok(kind.into());
        }
        let session = open().map_err(|_| catalog.unknown(word))?;
        let catalog = narrowed(session.served().await?.clone());
        let resource = catalog.find(word).ok_or_else(|| catalog.unknown(word))?;
        let stored = session
            .client
            .get(
                session
                    .builtin("crd")
                    .target("", &resource.qualified_plural()),
                0,
            )
            .await?;
        let definition = Definition::read(&stored.json, Revision(stored.revision)).ok();
        definition
            .and_then(|definition| Arc::new(definition).kind(&resource.version))
            .ok_or_else(|| catalog.unknown(word).into())
    }

    pub(crate) async fn run(
        self,
        open: impl FnOnce() -> Result<Session, CliError>,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let mut path = self.path.trim_end_matches('.').split('.');
        let word = path.next().unwrap_or("");
        let kind = self.kind(word, open).await?;
        let (resource, mut definitions) = (kind.descriptor(), Definitions::new());
        let name = kind.define(&mut definitions);
        let types = Types(definitions.finish());

        let mut text = String::new();
        if !resource.group.is_empty() {
            text.push_str(&format!("GROUP:      {}\n", resource.group));
        }
        text.push_str(&format!(
            "KIND:       {}\nVERSION:    {}\n\n",
            resource.kind, resource.version
        ));
        let mut schema = &types.0[&name];
        let mut last = None;
        for field in path {
            schema = types.field(schema, field).ok_or_else(|| {
                CliError::hinted(
                    format!("field {field:?} does not exist"),
                    format!(
                        "`{command}` lists every field",
                        command = suggest!("pontoon explain {} --recursive", word)
                    ),
                )
            })?;
            last = Some(field);
        }
        if let Some(field) = last {
            text.push_str(&format!("FIELD: {field} <{}>\n", types.name(schema)));
            for (index, choice) in choices(schema).iter().enumerate() {
                text.push_str(if index == 0 { "ENUM:\n    " } else { "\n    " });
                text.push_str(choice);
            }
            text.push_str("\n\n");
        }
        let mut description = String::new();
        types.describe(schema, &mut description);
        if description.is_empty() {
            description.push_str("<empty>\n");
        }
        text.push_str("DESCRIPTION:\n");
        wrap(&description, 4, &mut text);
        text.push('\n');
        let mut fields = String::new();
        types.list(schema, 1, self.recursive, &mut Vec::new(), &mut fields);
        if !fields.is_empty() {
            text.push_str("FIELDS:\n");
            text.push_str(&fields);
        }
        console.print(&text)?;
        Ok(exit::OK)
    }
}

/// Schemas by their names, as an OpenAPI document has them.
struct Types(Map<String, Value>);

impl Types {
    fn resolved<'t>(&'t self, schema: &'t Value) -> &'t Value {
        let reference = schema.get("$ref").and_then(Value::as_str);
        reference
            .and_then(|reference| self.0.get(reference.strip_prefix(REFERENCE)?))
            .unwrap_or(schema)
    }

    /// What a schema wraps: the items of a list, the values of a map, the one type that it adds
    /// words to.
    fn inner<'t>(&'t self, schema: &'t Value) -> impl Iterator<Item = &'t Value> {
        let schema = self.resolved(schema);
        let items = schema.get("items");
        let values = schema.get("additionalProperties");
        let all = schema.get("allOf").and_then(Value::as_array);
        items
            .into_iter()
            .chain(values.filter(|values| values.is_object()))
            .chain(all.into_iter().flatten())
    }

    fn field<'t>(&'t self, schema: &'t Value, name: &str) -> Option<&'t Value> {
        let properties = self.resolved(schema).get("properties");
        let own = properties.and_then(|properties| properties.get(name));
        own.or_else(|| self.inner(schema).find_map(|inner| self.field(inner, name)))
    }

    /// `string`, `[]Container` or `map[string]string`.
    fn name(&self, schema: &Value) -> String {
        if let Some(items) = schema.get("items") {
            return format!("[]{}", self.name(items));
        }
        if let Some(values) = schema
            .get("additionalProperties")
            .filter(|is| is.is_object())
        {
            return format!("map[string]{}", self.name(values));
        }
        if let Some(Value::Array(all)) = schema.get("allOf")
            && let [only] = all.as_slice()
        {
            return self.name(only);
        }
        let plain = |schema: &Value| match schema.get("type").and_then(Value::as_str) {
            None | Some("object") => None,
            Some(name) => Some(name.to_owned()),
        };
        let own = schema.get("$ref").and_then(Value::as_str);
        let own = own.and_then(|reference| reference.rsplit('.').next());
        plain(self.resolved(schema)).unwrap_or_else(|| own.unwrap_or("Object").to_owned())
    }

    fn describe(&self, schema: &Value, text: &mut String) {
        let resolved = self.resolved(schema);
        if let Some(words) = resolved.get("description").and_then(Value::as_str) {
            text.push_str(words);
            text.push('\n');
        }
        for inner in self.inner(schema) {
            self.describe(inner, text);
        }
    }

    /// Every field below a schema. A type within itself is listed once.
    fn list(
        &self,
        schema: &Value,
        level: usize,
        recursive: bool,
        within: &mut Vec<String>,
        text: &mut String,
    ) {
        let own = schema.get("$ref").and_then(Value::as_str);
        if own.is_some_and(|own| within.iter().any(|name| name == own)) {
            return;
        }
        within.extend(own.map(str::to_owned));
        let resolved = self.resolved(schema);
        let required = resolved.get("required").and_then(Value::as_array);
        let is_required = |name: &str| {
            let mut required = required.into_iter().flatten();
            required.any(|required| required == name)
        };
        let fields = resolved.get("properties").and_then(Value::as_object);
        for (name, field) in fields.into_iter().flatten() {
            let indent = "  ".repeat(level);
            let required = if is_required(name) { " -required-" } else { "" };
            text.push_str(&format!(
                "{indent}{name}\t<{}>{required}\n",
                self.name(field)
            ));
            let choices = choices(field);
            if !choices.is_empty() {
                let more = if choices.len() > 4 { ", ...." } else { "" };
                let first = choices[..choices.len().min(4)].join(", ");
                text.push_str(&format!("{indent}enum: {first}{more}\n"));
            }
            if recursive {
                self.list(field, level + 1, recursive, within, text);
            } else {
                let words = field.get("description").and_then(Value::as_str);
                wrap(words.unwrap_or("<no description>"), 2 * level + 2, text);
                text.push('\n');
            }
        }
        for inner in self.inner(schema) {
            self.list(inner, level, recursive, within, text);
        }
        if own.is_some() {
            within.pop();
        }
    }
}

/// The values that a field can have.
fn choices(schema: &Value) -> Vec<String> {
    let choices = schema.get("enum").and_then(Value::as_array);
    let shown = |choice: &Value| match choice.as_str() {
        Some("") => "\"\"".to_owned(),
        Some(text) => text.to_owned(),
        None => choice.to_string(),
    };
    choices.into_iter().flatten().map(shown).collect()
}

/// Breaks lines between words.
fn wrap(words: &str, indent: usize, text: &mut String) {
    for line in words.trim_end().lines() {
        let mut column = 0;
        for word in line.split_whitespace() {
            let length = word.chars().count();
            if column == 0 || column + 1 + length > WIDTH {
                if column > 0 {
                    text.push('\n');
                }
                text.push_str(&" ".repeat(indent));
                column = indent;
            } else {
                text.push(' ');
                column += 1;
            }
            text.push_str(word);
            column += length;
        }
        text.push('\n');
    }
}
