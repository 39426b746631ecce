"""The pages tell the truth: their Python runs, the options are those of the code, named tests exist."""

from __future__ import annotations

import ast
import re
import runpy
import subprocess
import sys
from pathlib import Path

import pytest

import phantomdb
from tests.support.pages import python_of
from tests.support.paths import ROOT, environment
from tests.support.registries import without_traces

PAGES = [*sorted(ROOT.glob("*.md")), ROOT / "clients/javascript/README.md", *sorted((ROOT / "docs").rglob("*.md"))]
MODULE = re.compile(r"`((?:[\w.]+/)*\w+\.(?:pyx|pxd|py))\b")
FOLDER = re.compile(r"""(?:(?:open|connect|MongoClient)\("|phantomdb:///)(\w+)\"""")
SOURCE_FOLDERS = "phantomdb", "core", "query", "frontends", "cluster", "tests", "asv_bench", "docs"
PATH = re.compile(rf"`((?:{'|'.join(SOURCE_FOLDERS)}|clients)/[\w./-]*)`")
SOURCE_SUFFIXES = {".py", ".pyi", ".pyx", ".pxd", ".h", ".js", ".html", ".json"}
PAGE_PATH = re.compile(r"(?<![\w/])docs/[\w/-]+\.md\b")
TEST_NAME = re.compile(r"`(tests/[\w/]+\.py)(?:::(\w+))?`")


def named_tests(page: Path) -> list[tuple[str, str]]:
    return TEST_NAME.findall(page.read_text("utf-8"))


@pytest.mark.slow
@pytest.mark.parametrize("page", [page for page in PAGES if python_of(page).strip()], ids=lambda page: page.stem)
def test_the_python_of_each_page_runs(page: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    program = tmp_path / f"{page.stem}.py"
    program.write_text(python_of(page), "utf-8")
    with without_traces():
        for _ in range(2):  # as often as one likes
            runpy.run_path(str(program))


def test_each_page_has_folders_of_its_own() -> None:
    """Whoever types the examples of two pages in one place must not find the tables of the other."""
    pages: dict[str, str] = {}
    for page in PAGES:
        for folder in set(FOLDER.findall(python_of(page))):
            assert folder not in pages, f"{page.name} and {pages[folder]} both use the folder {folder!r}"
            pages[folder] = page.name
    assert len(pages) > 5


@pytest.mark.parametrize("name", ["errors", "options", "protocol"])
def test_made_page_is_up_to_date(name: str) -> None:
    made = runpy.run_path(str(ROOT / "docs" / f"make_{name}.py"))["PAGE"]
    assert (ROOT / "docs" / "reference" / f"{name}.md").read_text("utf-8") == made, (
        f"make it again: python docs/make_{name}.py"
    )


@pytest.mark.slow
@pytest.mark.parametrize("name", ["reference/api", "reference/plugin", "internals/plans-and-indexes"])
def test_reference_has_the_docstrings_of_today(name: str) -> None:
    path = ROOT / "docs" / f"{name}.md"
    made = runpy.run_path(str(ROOT / "docs" / "make_reference.py"))["page"](path)
    assert made.count("\n### ") > 10
    assert path.read_text("utf-8") == made, "make it again: python docs/make_reference.py"


def test_changelog_and_node_client_have_this_version() -> None:
    assert f"\n## {phantomdb.__version__}\n" in (ROOT / "CHANGELOG.md").read_text("utf-8")
    assert f'"version": "{phantomdb.__version__}"' in (ROOT / "clients/javascript/package.json").read_text("utf-8")


def module_paths() -> list[str]:
    """From the root of the project, with a slash before them."""
    return [
        "/setup.py",
        *(
            f"/{path.relative_to(ROOT).as_posix()}"
            for folder in SOURCE_FOLDERS
            for path in (ROOT / folder).rglob("*.p*")
        ),
    ]


@pytest.mark.slow
def test_named_modules_exist() -> None:
    """Pages name modules by the end of their path; the scripts of another project are not among them."""
    modules = module_paths()
    wrong = {
        f"{page.name}: {name}"
        for page in PAGES
        for name in MODULE.findall(page.read_text("utf-8"))
        if not any(module.endswith(f"/{name}") for module in modules)
    }
    assert not wrong, wrong


def test_named_paths_exist() -> None:
    """Folders and files of any kind, if their path begins at the root. An extension may be named without suffix."""
    paths = [(page, path) for page in PAGES for path in PATH.findall(page.read_text("utf-8"))]
    wrong = {
        f"{page.name}: {path}"
        for page, path in paths
        if not any((ROOT / f"{path}{suffix}").exists() for suffix in ("", ".pyx"))
    }
    assert paths and not wrong, wrong


@pytest.mark.slow
def test_pages_that_the_source_names_exist() -> None:
    """Comments and error messages send their readers to pages of the manual."""
    files = [ROOT / "Makefile", ROOT / "pyproject.toml", *(ROOT / "clients/javascript/src").glob("*.ts")]
    files += [
        path for folder in SOURCE_FOLDERS for path in (ROOT / folder).rglob("*") if path.suffix in SOURCE_SUFFIXES
    ]
    named = [(file, page) for file in files for page in PAGE_PATH.findall(file.read_text("utf-8"))]
    wrong = {f"{file.relative_to(ROOT)}: {page}" for file, page in named if not (ROOT / page).is_file()}
    assert len(named) > 50 and not wrong, wrong


def headings(page: Path) -> set[str]:
    """As anchors of links."""
    text = re.sub(r"^```.*?^```", "", page.read_text("utf-8"), flags=re.MULTILINE | re.DOTALL)
    return {
        re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")
        for heading in re.findall(r"^#+ (.*)$", text, re.MULTILINE)
    }


@pytest.mark.slow
def test_links_lead_to_headings() -> None:
    """Whether the pages exist is a rule of test_tidy.py."""
    links = [
        (page, *link.split("#"))
        for page in PAGES
        for link in re.findall(r"\]\(((?!http)[^)\s]*#[^)\s]+)\)", page.read_text("utf-8"))
    ]
    wrong = [
        f"{page.name}: {path}#{heading}"
        for page, path, heading in links
        if heading not in headings(page.parent / path if path else page)
    ]
    assert links and not wrong, wrong


def functions(path: Path) -> set[str]:
    return {
        node.name
        for node in ast.walk(ast.parse(path.read_text("utf-8")))
        if isinstance(node, ast.FunctionDef | ast.ClassDef)
    }


def test_named_tests_exist() -> None:
    names = [name for page in PAGES for name in named_tests(page)]
    wrong = [
        f"{file}::{name}"
        for file, name in names
        if not (ROOT / file).is_file() or (name and name not in functions(ROOT / file))
    ]
    assert names and not wrong, wrong


def test_status_is_one_screen_and_leads_to_the_details() -> None:
    lines = (ROOT / "docs" / "start" / "status.md").read_text("utf-8").splitlines()
    _, *rows = (line for line in lines if line.startswith("| "))
    assert len(lines) <= 25 and rows and all(".md" in row for row in rows)


def test_types_are_read_as_their_page_says() -> None:
    table = (ROOT / "docs" / "reference" / "statements.md").read_text("utf-8").partition("## Types")[2]
    texts = {
        "date": "2024-05-01",
        "timestamp": "2024-05-01",
        "timestamptz": "2024-05-01",
        "time": "10:00",
        "timetz": "10:00+02",
        "uuid": "0" * 32,
        "json": "{}",
        "jsonb": "{}",
        "integer[]": "{1}",
        "inet": "127.0.0.1",
        "cidr": "127.0.0.0/8",
        "macaddr": "08:00:2b:01:02:03",
        "point": "(1,2)",
        "pg_lsn": "0/0",
        "macaddr8": "08:00:2b:01:02:03:04:05",
    }
    said = {
        name: kind
        for names, kind in re.findall(r"^\| (`.*?`) \| `(\w+)` \|", table, re.MULTILINE)
        for name in re.findall(r"`(.*?)`", names)
    }
    with phantomdb.open(":memory:") as db:
        read = {name: type(db.sql(f"SELECT '{texts.get(name, 1)}'::{name}").scalar()).__name__ for name in said}
    assert len(said) > 20 and read == said


@pytest.mark.slow
def test_the_demo_passes_its_own_checks(tmp_path: Path) -> None:
    """Without a terminal; each line it prints with a tick is a check of its own."""
    plot = tmp_path / "plot.png"
    done = subprocess.run(
        [sys.executable, str(ROOT / "docs" / "examples" / "flights.py"), "--plot", str(plot)],
        capture_output=True,
        text=True,
        check=False,
        env=environment(),
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert "Everything held" in done.stdout and "FAILED" not in done.stdout and not done.stderr
    assert done.stdout.count("✓") > 40 and plot.stat().st_size > 10_000
