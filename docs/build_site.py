"""build_site.py MDBOOK DIRECTORY: builds the manual into DIRECTORY/book, and fails if a link in it is broken."""

import posixpath
import re
import shutil
import subprocess
import sys
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

ROOT = Path(__file__).resolve().parents[1]
LINK = re.compile(r"\]\(([^)#:]+)(?=[)#])")

# mdBook makes no page of its contents, so the site has a copy under this name.
CONTENTS = "contents.md"


def copy(path: Path, source: Path) -> None:
    """Copies a file, and all that it links to, to the same place below `source`."""
    target = source / path.relative_to(ROOT)
    if target.exists():
        return
    target.parent.mkdir(parents=True, exist_ok=True)
    if path.suffix != ".md":
        shutil.copy(path, target)
        return
    text = path.read_text()
    target.write_text(text.replace("SUMMARY.md)", f"{CONTENTS})"))
    for link in LINK.findall(re.sub(r"(?s)```.*?```|`[^`\n]*`", "", text)):
        copy((path.parent / link).resolve(), source)


def summary(source: Path) -> str:
    """The contents as seen from the root, with every page that they do not list below the last one."""
    text = (source / "docs/SUMMARY.md").read_text()
    text = LINK.sub(lambda link: "](" + posixpath.normpath(f"docs/{link[1]}"), text)
    (source / "docs/SUMMARY.md").rename(source / "docs" / CONTENTS)
    others = [page for page in sorted(source.rglob("*.md")) if f"({page.relative_to(source)})" not in text]
    for page in sorted(others, key=lambda page: page.parent.name != "adr"):
        title = page.read_text().partition("\n")[0].removeprefix("# ")
        indent = "  " if page.parent.name == "adr" else ""
        text += f"{indent}- [{title}]({page.relative_to(source)})\n"
    return text


class Page(HTMLParser):
    """The anchors and the links of a built page."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.anchors = {""}
        self.links: list[str] = []
        self.feed(path.read_text())

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.anchors.update(value for name, value in attrs if name == "id" and value)
        self.links.extend(value for name, value in attrs if name in ("href", "src") and value)


def broken_links(book: Path) -> list[str]:
    # The page for missing files has links from the server's root.
    pages = {path: Page(path) for path in book.rglob("*.html") if path.name != "404.html"}
    broken = []
    for path, page in pages.items():
        for link in map(urlsplit, page.links):
            target = (path.parent / unquote(link.path)).resolve() if link.path else path
            lacks_anchor = target in pages and unquote(link.fragment) not in pages[target].anchors
            if not link.scheme and (lacks_anchor or not target.is_file()):
                broken.append(f"{path.relative_to(book)}: {link.geturl()}")
    return broken


def main(mdbook: str, directory: Path) -> None:
    source = directory / "src"
    shutil.rmtree(source, ignore_errors=True)
    for page in sorted((ROOT / "docs").rglob("*.md")):
        copy(page, source)
    (source / "SUMMARY.md").write_text(summary(source))
    shutil.copy(ROOT / "docs/book.toml", directory)
    subprocess.run([mdbook, "build", directory], check=True)
    # mdBook's own is a copy of the first page, whose links would lead from the wrong folder.
    (directory / "book/index.html").write_text('<meta http-equiv="refresh" content="0; url=docs/README.html">\n')
    if broken := broken_links(directory / "book"):
        sys.exit("broken links:\n" + "\n".join(broken))
    print(f"The manual is {directory}/book/index.html")


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]).resolve())
