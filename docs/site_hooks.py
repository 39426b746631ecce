"""Hooks of MkDocs, so that the same pages read well in the repository and as a site."""

from __future__ import annotations

import posixpath
import re
from pathlib import Path

from mkdocs.exceptions import PluginError
from mkdocs.plugins import event_priority
from mkdocs.structure.files import File
from mkdocs.structure.nav import Navigation

ROOT = Path(__file__).resolve().parent.parent
# Files outside docs/, and their names in the site. The example's page would take the place of its README.
OUTSIDE = {
    "README.md": "index.md",
    "CHANGELOG.md": "changelog.md",
    "CONTRIBUTING.md": "contributing.md",
    "SECURITY.md": "security.md",
    "LICENSE": "license.txt",
    "clients/javascript/README.md": "guides/node.md",
    "tests/protocol/protocol.json": "protocol.json",
    "docs/examples/notes/index.html": "examples/notes/index.html.txt",
}
ORIGINS = {name: path for path, name in OUTSIDE.items()}
LINK = re.compile(r"(?<=\]\()[\w./-]+(?=[#)])")
LOADED_FROM_A_HOST = re.compile(r'<(?:link|script|img|iframe)\b[^>]*\b(?:href|src)="((?:https?:)?//[^"]*)')


def expanded(entries: list) -> list:
    """A part of the navigation, with the pages in place of patterns such as internals/adding-*.md."""
    docs, result = ROOT / "docs", []
    for entry in entries:
        if isinstance(entry, dict):
            result.append({title: expanded(part) if isinstance(part, list) else part for title, part in entry.items()})
        elif "*" in entry:
            result += sorted(page.relative_to(docs).as_posix() for page in docs.glob(entry))
        else:
            result.append(entry)
    return result


def on_config(config):
    config.nav = expanded(config.nav)


def on_files(files, config):
    for path, name in OUTSIDE.items():
        files.append(File.generated(config, name, abs_src_path=str(ROOT / path)))


def on_page_markdown(markdown, page, **_):
    """Links are written between the files of the repository; here they lead to their places in the site."""
    name = page.file.src_uri
    folder = posixpath.dirname(ORIGINS.get(name, f"docs/{name}"))

    def in_site(link: re.Match[str]) -> str:
        target = posixpath.normpath(posixpath.join(folder, link[0]))
        if target not in OUTSIDE and not target.startswith("docs/"):
            return link[0]  # MkDocs reports it
        return posixpath.relpath(OUTSIDE.get(target) or target.removeprefix("docs/"), posixpath.dirname(name) or ".")

    parts = re.split(r"(^```.*?^```|`[^`]+`)", markdown, flags=re.MULTILINE | re.DOTALL)
    # In text[][], Markdown would see a link by reference.
    parts[::2] = [LINK.sub(in_site, prose).replace("][", r"]\[") for prose in parts[::2]]
    return "".join(parts)


def on_page_content(html, **_):
    """A table's header without words goes, and so does the backslash that lets a cell have a | in its code."""
    html = re.sub(r"<thead>\s*<tr>(\s*<th></th>)+\s*</tr>\s*</thead>", "", html)
    return re.sub(r"<td>.*?</td>", lambda cell: cell[0].replace("\\|", "|"), html)


@event_priority(50)  # before the search indexes the page
def on_page_context(context, page, nav, **_):
    """The last section, Internals, is a book with its own navigation, and stays out of the manual's search."""
    *manual, internals = nav.items
    is_internal = internals in page.ancestors
    context["nav"] = Navigation(internals.children if is_internal else manual, nav.pages)
    page.meta["search"] = {"exclude": is_internal}


def on_post_page(output, page, **_):
    """The manual works without the internet, and tells no other host who reads it."""
    if addresses := LOADED_FROM_A_HOST.findall(output):
        raise PluginError(f"{page.file.src_uri} loads {addresses[0]}; put the file into docs/")
