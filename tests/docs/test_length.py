"""The manual stays short. Words are counted as by `wc -w`."""

from __future__ import annotations

import re

from tests.support.paths import ROOT

DOCS = ROOT / "docs"
PAGE_WORDS_MAX, BENCHMARKS_WORDS_MAX, RELEASE_WORDS_MAX = 2500, 3000, 1500
INTERNALS = "internals/*", "decisions/*", "formats.md"
GENERATED = [f"reference/{name}.md" for name in ("api", "plugin", "errors", "functions", "options", "protocol")]


def test_pages_for_users_are_short() -> None:
    exempt = {page for pattern in (*INTERNALS, *GENERATED) for page in DOCS.glob(pattern)}
    pages = {*DOCS.rglob("*.md"), ROOT / "README.md", ROOT / "SECURITY.md", ROOT / "clients/javascript/README.md"}
    limits = dict.fromkeys(pages - exempt, PAGE_WORDS_MAX) | {DOCS / "reference/benchmarks.md": BENCHMARKS_WORDS_MAX}
    words = {page: len(page.read_text("utf-8").split()) for page in limits}
    assert len(words) > 50
    assert {str(page.relative_to(ROOT)): count for page, count in words.items() if count > limits[page]} == {}


def test_the_changelog_of_each_release_is_short() -> None:
    _, *releases = re.split(r"^(?=## )", (ROOT / "CHANGELOG.md").read_text("utf-8"), flags=re.MULTILINE)
    words = {release.partition("\n")[0]: len(release.split()) for release in releases}
    assert "## 0.3.0" in words
    assert {title: count for title, count in words.items() if count > RELEASE_WORDS_MAX} == {}
