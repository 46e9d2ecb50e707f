//! Namespaces, ConfigMaps and Secrets.

use super::{Common, Sheet, condition_table, header, labels_and_annotations, text};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use k8s_openapi::api::core::v1::Namespace;
use pontoon_diagnosis::fields;
use serde_json::Value;

pub(super) fn namespace(sheet: &mut Sheet, namespace: Namespace, common: &Common) {
    sheet.field(0, "Name", text(&namespace.metadata.name));
    labels_and_annotations(sheet, &namespace.metadata);
    sheet.field(
        0,
        "Status",
        text(&namespace.status.unwrap_or_default().phase),
    );
    condition_table(sheet, &common.conditions, true);
}

pub(super) fn config_map(sheet: &mut Sheet, object: &Value, common: &Common) {
    header(sheet, &common.metadata);
    sheet.line(0, "");
    sheet.line(0, "Data");
    sheet.line(0, "====");
    for (key, value) in fields::entries(object, "/data") {
        sheet.line(0, &format!("{key}:"));
        sheet.line(0, "----");
        // Its own tabs are text, not columns.
        for line in fields::plain(value).lines() {
            sheet.line(0, &line.replace('\t', "    "));
        }
        sheet.line(0, "");
    }
    sheet.line(0, "");
    sheet.line(0, "BinaryData");
    sheet.line(0, "====");
    for (key, value) in fields::entries(object, "/binaryData") {
        sheet.line(0, &format!("{key}: {} bytes", size(value)));
    }
    sheet.line(0, "");
}

/// How large a Secret's values are, never what they are.
pub(super) fn secret(sheet: &mut Sheet, object: &Value, common: &Common) {
    header(sheet, &common.metadata);
    sheet.line(0, "");
    sheet.line(0, &format!("Type:  {}", fields::text(object, "/type")));
    sheet.line(0, "");
    sheet.line(0, "Data");
    sheet.line(0, "====");
    for (key, value) in fields::entries(object, "/data") {
        sheet.field(0, key, &format!("{} bytes", size(value)));
    }
}

fn size(value: &Value) -> usize {
    BASE64_STANDARD
        .decode(fields::plain(value))
        .map_or(0, |bytes| bytes.len())
}
