"""The manual stays short. Words are counted as by `wc -w`."""

from __future__ import annotations

import re

from tests.support.paths import ROOT

DOCS = ROOT / "docs"
PAGE_WORDS_MAX, BENCHMARKS_WORDS_MAX, HEADLINE_WORDS_MAX = 2500, 3000, 1000
INTERNALS_WORDS_MAX, ARCHITECTURE_WORDS_MAX = 25_000, 1500
INTERNALS = "internals/*", "decisions/*", "formats.md"
GENERATED = [f"reference/{name}.md" for name in ("api", "plugin", "errors", "functions", "options", "protocol")]


def test_pages_for_users_are_short() -> None:
    exempt = {page for pattern in (*INTERNALS, *GENERATED) for page in DOCS.glob(pattern)}
    pages = {*DOCS.rglob("*.md"), ROOT / "README.md", ROOT / "SECURITY.md", ROOT / "clients/javascript/README.md"}
    limits = dict.fromkeys(pages - exempt, PAGE_WORDS_MAX) | {DOCS / "reference/benchmarks.md": BENCHMARKS_WORDS_MAX}
    words = {page: len(page.read_text("utf-8").split()) for page in limits}
    assert len(words) > 50
    assert {str(page.relative_to(ROOT)): count for page, count in words.items() if count > limits[page]} == {}


def test_pages_for_contributors_are_short() -> None:
    words = {page: len(page.read_text("utf-8").split()) for pattern in INTERNALS for page in DOCS.glob(pattern)}
    assert words[DOCS / "internals/architecture.md"] <= ARCHITECTURE_WORDS_MAX
    assert sum(words.values()) <= INTERNALS_WORDS_MAX


def test_the_changelog_of_each_release_is_short() -> None:
    """Every change that users notice needs its upgrade step, so the steps may fill a page of their own."""
    _, *releases = re.split(r"^(?=## )", (ROOT / "CHANGELOG.md").read_text("utf-8"), flags=re.MULTILINE)
    assert any(release.startswith("## 0.3.0") for release in releases)
    for release in releases:
        steps = "".join(re.findall(r"^### Upgrading.*?(?=^### |\Z)", release, flags=re.MULTILINE | re.DOTALL))
        title, step_words = release.partition("\n")[0], len(steps.split())
        assert step_words <= PAGE_WORDS_MAX, title
        assert len(release.split()) - step_words <= HEADLINE_WORDS_MAX, title
