//! The links between pages lead somewhere, and the index has every page.

use pontoon_tests::root;
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};
use std::fs;
use std::path::{Path, PathBuf};

/// The pages in and below a folder, without those of builds.
pub(super) fn pages(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.ends_with(".md") {
            found.push(entry.path());
        } else if entry.file_type().unwrap().is_dir() && name != "target" && !name.starts_with('.')
        {
            found.extend(pages(&entry.path()));
        }
    }
    found
}

/// The file and the anchor of each relative link and picture. The anchor can be empty.
fn links(page: &Path) -> Vec<(PathBuf, String)> {
    let text = fs::read_to_string(page).unwrap();
    let mut links = Vec::new();
    for event in Parser::new_ext(&text, Options::ENABLE_TABLES) {
        if let Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) = event
            && !dest_url.contains(':')
        {
            let (file, anchor) = dest_url.split_once('#').unwrap_or((&*dest_url, ""));
            let file = match file {
                "" => page.to_owned(),
                _ => page.with_file_name(file),
            };
            links.push((file, anchor.to_owned()));
        }
    }
    links
}

/// The anchors that GitHub gives to the headings of a page.
fn anchors(page: &Path) -> Vec<String> {
    let text = fs::read_to_string(page).unwrap();
    let (mut anchors, mut heading) = (Vec::new(), String::new());
    for event in Parser::new(&text) {
        match event {
            Event::Start(Tag::Heading { .. }) => heading.clear(),
            Event::Text(part) | Event::Code(part) => heading.push_str(&part),
            Event::End(TagEnd::Heading(_)) => {
                heading.retain(|c| c.is_alphanumeric() || " -_".contains(c));
                anchors.push(heading.to_lowercase().replace(' ', "-"));
            }
            _ => {}
        }
    }
    anchors
}

#[test]
fn every_link_leads_to_a_file_and_a_heading() {
    let mut broken = Vec::new();
    for page in pages(&root()) {
        for (file, anchor) in links(&page) {
            let is_there = file.exists() && (anchor.is_empty() || anchors(&file).contains(&anchor));
            if !is_there {
                broken.push(format!("{}: {}#{anchor}", page.display(), file.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn every_page_is_in_the_index() {
    let index = root().join("docs/SUMMARY.md");
    let listed = links(&index);
    let mut missing = pages(&root().join("docs"));
    // The site adds the decisions by itself.
    missing.retain(|page| !page.starts_with(root().join("docs/adr")));
    missing.retain(|page| *page != index && listed.iter().all(|(file, _)| file != page));
    assert!(missing.is_empty(), "docs/SUMMARY.md lacks {missing:#?}");
}
