//! The gRPC API, from the definitions and comments in `proto/`.
//!
//! The comment of a service of `pontoon.v1` ends with `Audience: users`, `administrators` or `internal`.

use super::{check, plain, table};
use prost::Message as _;
use prost_types::field_descriptor_proto::Label;
use prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
    FileDescriptorSet, ServiceDescriptorProto,
};
use std::collections::{BTreeMap, BTreeSet};

const HEAD: &str = include_str!("grpc.txt");

// Field numbers of `descriptor.proto`. A path of them and of indexes leads to a comment.
const FILE_MESSAGES: i32 = 4;
const FILE_ENUMS: i32 = 5;
const FILE_SERVICES: i32 = 6;
const NESTED_MESSAGES: i32 = 3;
const NESTED_ENUMS: i32 = 4;
/// The fields of a message, the values of an enum, or the methods of a service.
const MEMBERS: i32 = 2;

/// Where something is defined.
struct Location<'a> {
    file: &'a FileDescriptorProto,
    path: Vec<i32>,
}

/// The text about a service or type, and the types that it links to.
struct Section {
    text: String,
    links: Vec<String>,
}

impl Location<'_> {
    fn children<'b, T>(&self, field: i32, items: &'b [T]) -> Vec<(Self, &'b T)> {
        let child = |index: i32| Self {
            file: self.file,
            path: [self.path.as_slice(), &[field, index]].concat(),
        };
        (0..).map(child).zip(items).collect()
    }

    fn comment(&self) -> String {
        let locations = &self.file.source_code_info.as_ref().unwrap().location;
        let own = locations.iter().filter(|it| it.path == self.path);
        own.map(|it| it.leading_comments()).collect()
    }
}

fn files() -> Vec<FileDescriptorProto> {
    FileDescriptorSet::decode(pontoon_wire::DESCRIPTORS)
        .unwrap()
        .file
}

fn heading(name: &str, comment: &str) -> String {
    let paragraphs = comment.split("\n\n").filter(|it| !it.trim().is_empty());
    paragraphs.fold(format!("\n### {name}\n"), |text, it| {
        format!("{text}\n{}\n", plain(it))
    })
}

fn link(name: &str) -> String {
    format!("[{name}](#{})", name.to_lowercase().replace('.', ""))
}

fn type_link(full_name: &str, links: &mut Vec<String>) -> String {
    let name = full_name.strip_prefix(".pontoon.v1.");
    let name = name.expect("releases carry only the files of pontoon.v1");
    links.push(name.to_owned());
    link(name)
}

fn service_section(at: &Location<'_>, service: &ServiceDescriptorProto, comment: &str) -> Section {
    let (mut rows, mut links) = (Vec::new(), Vec::new());
    let mut side = |name: &str, is_stream: bool| {
        let prefix = if is_stream { "stream of " } else { "" };
        format!("{prefix}{}", type_link(name, &mut links))
    };
    for (at, method) in at.children(MEMBERS, &service.method) {
        rows.push([
            format!("`{}`", method.name()),
            side(method.input_type(), method.client_streaming()),
            side(method.output_type(), method.server_streaming()),
            at.comment(),
        ]);
    }
    let mut text = heading(service.name(), comment);
    text += &table(["method", "request", "response", "notes"], rows);
    Section { text, links }
}

fn field_type(
    message: &DescriptorProto,
    field: &FieldDescriptorProto,
    links: &mut Vec<String>,
) -> String {
    let map = message.nested_type.iter().find(|nested| {
        nested.options.as_ref().is_some_and(|it| it.map_entry())
            && field.type_name().ends_with(&format!(".{}", nested.name()))
    });
    if let Some(entry) = map {
        let key = field_type(entry, &entry.field[0], links);
        return format!(
            "map of {key} to {}",
            field_type(entry, &entry.field[1], links)
        );
    }
    let name = match field.type_name() {
        "" => field
            .r#type()
            .as_str_name()
            .replace("TYPE_", "")
            .to_lowercase(),
        name => type_link(name, links),
    };
    match field.oneof_index {
        _ if field.proto3_optional() => format!("optional {name}"),
        Some(index) => {
            let group = &message.oneof_decl[usize::try_from(index).unwrap()];
            format!("{name}, in oneof `{}`", group.name())
        }
        None if field.label() == Label::Repeated => format!("repeated {name}"),
        None => name,
    }
}

fn add_types(
    scope: &str,
    messages: Vec<(Location<'_>, &DescriptorProto)>,
    enums: Vec<(Location<'_>, &EnumDescriptorProto)>,
    types: &mut BTreeMap<String, Section>,
) {
    for (at, message) in messages {
        let name = format!("{scope}{}", message.name());
        let (mut rows, mut links) = (Vec::new(), Vec::new());
        for (at, field) in at.children(MEMBERS, &message.field) {
            let kind = field_type(message, field, &mut links);
            rows.push([format!("`{}`", field.name()), kind, at.comment()]);
        }
        let mut text = heading(&name, &at.comment());
        if rows.is_empty() {
            text += "\nNo fields.\n";
        } else {
            text += &table(["field", "type", "notes"], rows);
        }
        add_types(
            &format!("{name}."),
            at.children(NESTED_MESSAGES, &message.nested_type),
            at.children(NESTED_ENUMS, &message.enum_type),
            types,
        );
        types.insert(name, Section { text, links });
    }
    for (at, definition) in enums {
        let name = format!("{scope}{}", definition.name());
        let values = at.children(MEMBERS, &definition.value);
        let rows = values
            .iter()
            .map(|(at, it)| [format!("`{}`", it.name()), at.comment()]);
        let (mut text, links) = (heading(&name, &at.comment()), Vec::new());
        text += &table(["value", "notes"], rows);
        types.insert(name, Section { text, links });
    }
}

/// The sections of these types and of all types in them, by name.
fn reachable(mut left: Vec<String>, types: &BTreeMap<String, Section>) -> String {
    let mut names = BTreeSet::new();
    while let Some(name) = left.pop() {
        if names.insert(name.clone()) {
            left.extend_from_slice(&types[&name].links);
        }
    }
    names.iter().map(|name| types[name].text.as_str()).collect()
}

#[test]
fn the_page_is_current() {
    let (mut users, mut administrators, mut internal) = (Vec::new(), Vec::new(), Vec::new());
    let (mut services, mut links, mut types) = (String::new(), Vec::new(), BTreeMap::new());
    for file in &files() {
        let full_name = |it: &ServiceDescriptorProto| format!("`{}.{}`", file.package(), it.name());
        if file.package() != "pontoon.v1" {
            internal.extend(file.service.iter().map(full_name));
            continue;
        }
        let top = Location {
            file,
            path: Vec::new(),
        };
        let messages = top.children(FILE_MESSAGES, &file.message_type);
        add_types(
            "",
            messages,
            top.children(FILE_ENUMS, &file.enum_type),
            &mut types,
        );
        for (at, service) in top.children(FILE_SERVICES, &file.service) {
            let comment = at.comment();
            let (comment, audience) = comment.rsplit_once("Audience:").unwrap_or_default();
            match audience.trim() {
                "users" => users.push(link(service.name())),
                "administrators" => administrators.push(link(service.name())),
                "internal" => {
                    internal.push(full_name(service));
                    continue;
                }
                _ => panic!("the comment of {} names no audience", service.name()),
            }
            let section = service_section(&at, service, comment);
            services += &section.text;
            links.extend(section.links);
        }
    }
    let audiences = [
        ("users, by their RBAC roles", users),
        ("[administrators](../guides/teams.md#roles)", administrators),
        ("Pontoon's own programs; do not call them", internal),
    ];
    let rows = audiences.map(|(who, names)| [who.to_owned(), names.join(", ")]);
    let head = HEAD.replace("\n@AUDIENCES@\n", &table(["for", "services"], rows));
    let messages = reachable(links, &types);
    check(
        "grpc",
        &format!("{head}\n## Services\n{services}\n## Messages\n{messages}"),
    );
}

#[test]
fn every_file_has_the_options_for_generators() {
    for file in files() {
        let (package, options) = (file.package(), file.options.clone().unwrap_or_default());
        let go = format!("{};{}", package.replace('.', "/"), package.replace('.', ""));
        assert_eq!(options.go_package(), go, "{}", file.name());
        assert!(options.java_multiple_files(), "{}", file.name());
    }
}
