//! OpenAPI documents with custom kinds in them.
//!
//! Their digests follow from the editions of the definitions. So the index is made without reading
//! a schema, and is the same on every server.

use super::operations::{self, Shared};
use super::{Document, OpenApi, digest, info, protobuf, root, v3_document, version2};
use pontoon_api::KindRef;
use pontoon_api::schema::Definitions;
use pontoon_custom::{CustomKind, openapi};
use pontoon_objects::Catalogue;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// One of the documents.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::rest) enum Wanted {
    V2,
    V2Protobuf,
    Index,
    /// That of `api/v1` or `apis/GROUP/VERSION`.
    V3(String),
}

/// A document of version 2 whose parts stay text. As values they would take ten times the memory.
#[derive(Serialize, Deserialize)]
struct Swagger {
    swagger: String,
    info: Value,
    paths: BTreeMap<String, Box<RawValue>>,
    definitions: BTreeMap<String, Box<RawValue>>,
}

impl OpenApi {
    /// A document for the kinds of a catalogue. It may take long, and blocks.
    pub(in crate::rest) fn document(
        &self,
        catalogue: &Catalogue,
        wanted: Wanted,
    ) -> Option<Document> {
        let mut groups: BTreeMap<String, Vec<KindRef>> = BTreeMap::new();
        for kind in catalogue
            .definitions()
            .flat_map(|definition| definition.served())
        {
            groups
                .entry(root(kind.descriptor().group, kind.descriptor().version))
                .or_default()
                .push(kind);
        }
        let all = || groups.values().flatten().cloned().collect();
        let (plain, kinds): (_, Vec<KindRef>) = match &wanted {
            Wanted::V2 => (Some(self.v2()), all()),
            Wanted::V2Protobuf => (Some(self.v2_protobuf()), all()),
            Wanted::Index => return self.index(&groups),
            Wanted::V3(path) => (self.v3(path), groups.get(path).cloned().unwrap_or_default()),
        };
        let Some(first) = kinds.first().map(KindRef::descriptor) else {
            return plain.cloned();
        };
        let digest = self.digest(&wanted, &kinds);
        let mut kept = self.extended.lock();
        if let Some(found) = kept.get(&wanted).filter(|found| found.digest == digest) {
            return Some(found.clone());
        }
        let made = match &wanted {
            Wanted::V3(_) => Document::json(&v3_document(first.group, first.version, &kinds)),
            form => Document::new(&self.extended_v2(form, &kinds).ok()?),
        };
        let made = Document { digest, ..made };
        kept.retain(|key, _| !matches!(key, Wanted::V3(path) if !groups.contains_key(path)));
        kept.insert(wanted, made.clone());
        Some(made)
    }

    fn digest(&self, wanted: &Wanted, kinds: &[KindRef]) -> String {
        let editions: Vec<_> = kinds
            .iter()
            .filter_map(|kind| CustomKind::of(&**kind))
            .map(|kind| &kind.definition().edition)
            .collect();
        digest(format!("{} {wanted:?} {editions:?}", self.v3_index().digest).as_bytes())
    }

    fn index(&self, groups: &BTreeMap<String, Vec<KindRef>>) -> Option<Document> {
        let mut index: Value = serde_json::from_slice(&self.v3_index().plain()).ok()?;
        for (path, kinds) in groups {
            let hash = self.digest(&Wanted::V3(path.clone()), kinds);
            index["paths"][path] =
                json!({"serverRelativeURL": format!("/openapi/v3/{path}?hash={hash}")});
        }
        Some(Document::json(&index))
    }

    fn extended_v2(&self, form: &Wanted, kinds: &[KindRef]) -> serde_json::Result<Vec<u8>> {
        let mut whole: Swagger = serde_json::from_slice(&self.v2().plain())?;
        let mut binary = self.v2_protobuf().plain();
        for kind in kinds {
            let part = v2_part(kind, &whole);
            if *form == Wanted::V2Protobuf {
                // Protobuf merges messages that follow each other.
                binary.extend(protobuf::encode(&part));
                continue;
            }
            for (member, all) in [
                ("paths", &mut whole.paths),
                ("definitions", &mut whole.definitions),
            ] {
                for (name, value) in part[member].as_object().into_iter().flatten() {
                    all.insert(name.clone(), to_raw_value(value)?);
                }
            }
        }
        if *form == Wanted::V2Protobuf {
            Ok(binary)
        } else {
            serde_json::to_vec(&whole)
        }
    }
}

/// What a kind adds to a document of version 2.
fn v2_part(kind: &KindRef, whole: &Swagger) -> Value {
    let mut definitions = Definitions::new();
    let shared = Shared::define(&mut definitions);
    let name = definitions.custom(
        kind.descriptor(),
        openapi::name(kind.descriptor()),
        json!({}),
    );
    let paths = paths(kind, &name, &shared, &mut definitions);
    let mut schemas = definitions.finish();
    schemas.retain(|name, _| !whole.definitions.contains_key(name));
    let mut part = version2::document(info(), paths, schemas);
    if let Some((place, kind)) = part["definitions"]
        .get_mut(&name)
        .zip(CustomKind::of(&**kind))
    {
        *place = openapi::version2(kind);
    }
    part
}

/// The paths of a custom kind.
pub(super) fn paths(
    kind: &KindRef,
    object: &str,
    shared: &Shared,
    definitions: &mut Definitions,
) -> Map<String, Value> {
    let mut paths = Map::new();
    operations::of_kind(
        &mut paths,
        (kind.descriptor(), kind.behaviour()),
        object,
        shared,
        definitions,
    );
    paths
}
