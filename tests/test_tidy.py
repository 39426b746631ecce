"""House rules that no linter knows, above all for Cython, which ruff cannot read."""

from __future__ import annotations

import ast
import re
import subprocess
from collections import Counter
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path

import pytest

pytestmark = pytest.mark.lint

ROOT = Path(__file__).resolve().parent.parent
SUFFIXES = {".py", ".pyx", ".pxd", ".pyi", ".md"}
LINE_COLUMNS_MAX = 120
FILE_LINES_MAX = 900
FOLDER_MODULES_MAX = 35
ANY_MAX = 1389  # uses of typing.Any in the product; lower it when they fall, and never raise it
PRODUCT_FOLDERS = {"core", "query", "frontends", "cluster", "phantomdb"}
SKIPPED_FOLDERS = {"build", "dist", "__pycache__", "node_modules"}

Problem = tuple[int, str]  # line, what is wrong
Rule = Callable[[Path, str], Iterator[Problem]]


def project_files() -> list[Path]:
    """Everything git tracks or would track, links left out; in an unpacked sdist, everything there is."""
    try:
        listing = subprocess.run(
            ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"],
            cwd=ROOT,
            capture_output=True,
            check=True,
            text=True,
        ).stdout
        names = [ROOT / name for name in listing.split("\0") if name]
    except (OSError, subprocess.CalledProcessError):
        names = [
            path
            for path in ROOT.rglob("*")
            if not any(part.startswith(".") or part in SKIPPED_FOLDERS for part in path.relative_to(ROOT).parts)
        ]
    return sorted({path for path in names if path.suffix in SUFFIXES and path.is_file() and not path.is_symlink()})


def is_python(path: Path) -> bool:
    return path.suffix in {".py", ".pyi"}


def is_cython(path: Path) -> bool:
    return path.suffix in {".pyx", ".pxd"}


def layout(_path: Path, text: str) -> Iterator[Problem]:
    lines = text.splitlines()
    for number, line in enumerate(lines, 1):
        if len(line) > LINE_COLUMNS_MAX and not line.lstrip().startswith(("|", "http")):  # a table's row is one line
            yield number, f"{len(line)} columns"
        if "\t" in line:
            yield number, "a tab"
        if line != line.rstrip():
            yield number, "blanks at the end"
    is_generated = any(line.startswith("Made by `python") for line in lines[:3])
    if len(lines) > FILE_LINES_MAX and not is_generated:
        yield len(lines), f"over {FILE_LINES_MAX} lines: split it"
    if text and not text.endswith("\n"):
        yield len(lines), "no newline at the end"


def header(path: Path, text: str) -> Iterator[Problem]:
    """Each module says what it is: a docstring, or in Cython a comment."""
    if path.suffix == ".py" and text.strip() and ast.get_docstring(ast.parse(text)) is None:
        yield 1, "no module docstring"
    if is_cython(path) and not text.lstrip().startswith(('"""', "#")):
        yield 1, "no docstring or comment at the top"


def statements(text: str) -> Iterator[tuple[int, str]]:
    """Logical lines of Cython code: comments and docstrings dropped, lines joined while brackets are open."""
    quoted, open_brackets, start, gathered = False, 0, 0, ""
    for number, line in enumerate(text.splitlines(), 1):
        if line.count('"""') % 2:
            quoted = not quoted
            continue
        if quoted:
            continue
        code = re.sub(r"""b?"(\\.|[^"\\])*"|b?'(\\.|[^'\\])*'""", '""', line).split("#")[0].rstrip()
        gathered, start = (gathered + " " + code.strip(), start) if gathered else (code, number)
        open_brackets += code.count("(") - code.count(")") + code.count("[") - code.count("]")
        if open_brackets <= 0:
            if gathered.strip():
                yield start, gathered
            open_brackets, gathered = 0, ""


FUNCTION = re.compile(r"^\s*(?:cdef|cpdef|ctypedef)\s+(?!extern\b|class\b|struct\b|packed\b)[^=]*?\(.*\)")


def exception_clauses(path: Path, text: str) -> Iterator[Problem]:
    """A call that may raise re-takes the GIL to look: each C function says whether it does."""
    if not is_cython(path):
        return
    for number, code in statements(text):
        if not FUNCTION.match(code):
            continue
        after = code[code.rindex(")") :]
        clause = re.search(r"\b(noexcept|except)\b", after)
        if re.search(r"\bnogil\b", after) and not clause:
            yield number, "nogil without noexcept or except"
        elif re.match(r"^\s*(?:cdef|cpdef)\s+(?:inline\s+)?void\s+\w", code) and not clause:
            yield number, "void without noexcept or except"


NO_EXEC = "no eval, no exec"
BANNED = {
    r"^\s*(?:from|c?import|from\s+\S+\s+c?import)\s+(?:core|query|frontends|cluster)\b": "import phantomdb.<name>",
    r"^\s*(?:import|from)\s+(?:c?pickle|marshal|shelve)\b": "nothing read from disk or wire is ever executed",
    r"(?<![\w.])(?:eval|exec)\(": NO_EXEC,
    r"(?<![\w.])goto\b\s+\w": "no goto",
}


def banned(path: Path, text: str) -> Iterator[Problem]:
    if not (is_python(path) or is_cython(path)):
        return
    for number, code in statements(text):
        for pattern, reason in BANNED.items():
            # a test may run what the documentation shows
            if re.search(pattern, code) and not (reason == NO_EXEC and path.is_relative_to(ROOT / "tests")):
                yield number, reason


MACHINE_PATH = re.compile(r"(?<![\w.])/(?:work|home|root|Users)/\w")


def portable(_path: Path, text: str) -> Iterator[Problem]:
    for number, line in enumerate(text.splitlines(), 1):
        if MACHINE_PATH.search(line):
            yield number, "a path of one machine"


def no_sockets(path: Path, text: str) -> Iterator[Problem]:
    """The store and the query layer know no network. import-linter holds that for Python; this holds it for Cython."""
    if not (is_cython(path) and any(path.is_relative_to(ROOT / room) for room in ("core", "query"))):
        return
    for number, line in enumerate(text.splitlines(), 1):
        if re.search(r"<(?:sys/(?:socket|epoll|un)|poll|netdb|netinet/\w+)\.h>|\bimport socket\b", line):
            yield number, "sockets belong in phantomdb/protocol or phantomdb/server"


def unused_imports(path: Path, text: str) -> Iterator[Problem]:
    """What Cython code imports it uses; a .pyx also has what its .pxd imports."""
    if not is_cython(path):
        return
    imported, used = [], set()
    for number, code in statements(text):
        if match := re.match(r"\s*from\s+\S+\s+c?import\s+(.*)", code):
            imported += [(number, name.split(" as ")[-1].strip(" ()")) for name in match.group(1).split(",")]
        else:
            used.update(re.findall(r"\w+", code))
    for number, name in imported:
        if name and name not in used:
            yield number, f"{name} is imported and not used"


def links(path: Path, text: str) -> Iterator[Problem]:
    """What a page links to inside the project is there."""
    if path.suffix != ".md":
        return
    for number, line in enumerate(text.splitlines(), 1):
        for target in re.findall(r"\]\(([^)\s]+)\)", line):
            local = target.split("#")[0]
            outside = "://" in target or target.startswith("mailto:")
            if local and not outside and not (path.parent / local).exists():
                yield number, f"links to {target}, which is not there"


NAMED_PATH = re.compile(r"`((?:core|query|frontends|cluster|phantomdb|tests)/[\w./-]*|\w[\w/]*\.(?:py|pyx|pxd))`")


def named_paths(path: Path, text: str) -> Iterator[Problem]:
    """The modules and folders that the manual names are there. A path may leave out its beginning."""
    if path.suffix != ".md" or path.is_relative_to(ROOT / "tests"):  # those pages name other projects' files
        return
    for number, line in enumerate(text.splitlines(), 1):
        for name in NAMED_PATH.findall(line):
            if f"/{name.rstrip('/')}/" not in _all_paths() and not (ROOT / name).exists():
                yield number, f"names {name}, which is not there"


@cache
def _all_paths() -> str:
    return "\n".join(f"/{path.relative_to(ROOT).as_posix()}/" for path in project_files())


def support_by_name(path: Path, text: str) -> Iterator[Problem]:
    """What tests share they import from tests.support."""
    if not (is_python(path) and path.is_relative_to(ROOT / "tests")):
        return
    for number, code in statements(text):
        if re.match(r"\s*sys\.path(?:\.\w+\(|\[)", code):
            yield number, "an edit of sys.path"
        if re.match(r"\s*(?:from|import)\s.*\btest_\w+", code):
            yield number, "an import of a test: move what both need to tests/support"


# A type as the code calls it, with one of the attributes that are only there for stored data and the protocol.
LABEL = re.compile(
    r"(?:type_?|innermost|element|inner|source|target)\.(?:form|alias)\b|\bType\(.*\b(?:form|alias|is_padded)="
)
TRANSLATORS = {ROOT / "query/types/__init__.py", ROOT / "phantomdb/protocol/types.py"}


def no_labels(path: Path, text: str) -> Iterator[Problem]:
    """A Type names its data type by `name` alone."""
    if path.suffix == ".md" or path in TRANSLATORS or path.is_relative_to(ROOT / "tests"):
        return
    for number, code in statements(text):
        if LABEL.search(code):
            yield number, "a label of a type: give a Type its `name`, and ask its data type for behaviour"


RULES: list[Rule] = [
    layout,
    header,
    exception_clauses,
    banned,
    portable,
    no_sockets,
    unused_imports,
    links,
    named_paths,
    support_by_name,
    no_labels,
]


@pytest.mark.parametrize("rule", RULES, ids=lambda rule: rule.__name__)
def test_every_project_file_passes_each_tidy_rule(rule: Rule) -> None:
    problems = [
        f"{path.relative_to(ROOT)}:{line}: {what}"
        for path in project_files()
        for line, what in rule(path, path.read_text("utf-8"))
    ]
    assert not problems, "\n" + "\n".join(problems)


# Each rule is shown something it must object to: a rule that finds nothing anywhere proves nothing.
@pytest.mark.parametrize(
    ("rule", "name", "text"),
    [
        (layout, "a.py", "x = 1 \n"),
        (layout, "a.py", "x = 1\n\ty = 2\n"),
        (layout, "a.py", "#" * (LINE_COLUMNS_MAX + 1) + "\n"),
        (layout, "a.py", "x\n" * (FILE_LINES_MAX + 1)),
        (header, "a.py", "x = 1\n"),
        (header, "a.pyx", "cdef int x = 1\n"),
        (exception_clauses, "a.pyx", "cdef int f(int a,\n            int b) nogil:\n    return 0\n"),
        (exception_clauses, "a.pxd", "cdef inline void f(int a):\n    pass\n"),
        (exception_clauses, "a.pxd", "ctypedef int (*callback)(void *context) nogil\n"),
        (banned, "a.py", "from " + "core.errors import PhantomError\n"),
        (banned, "a.pyx", "from " + "core._ext.files cimport File\n"),
        (banned, "a.py", "import " + "pickle\n"),
        (banned, "a.py", "y = eval(" + "'1')\n"),
        (portable, "a.md", "see /" + "home/someone/notes\n"),
        (no_sockets, "core/_ext/a.pyx", 'cdef extern from "<sys/socket.h>" nogil:\n'),
        (unused_imports, "a.pyx", "from .status cimport (fail,\n                      raise_status)\nfail()\n"),
        (links, "a.md", "see [this](no-such-page.md)\n"),
        (named_paths, "a.md", "see `tests/no_such_folder/`\n"),
        (named_paths, "a.md", "see `storage/no_such_module.pyx`\n"),
        (no_labels, "a.py", "if column.type.form:\n    pass\n"),
        (no_labels, "a.py", "x = Type(\n    Kind.TEXT, alias='name')\n"),
        (support_by_name, "tests/a.py", "sys.path.insert(0, here)\n"),
        (support_by_name, "tests/a.py", "from tests.embedded.test_database import run\n"),
    ],
)
def test_a_rule_objects_to_a_bad_sample(rule: Rule, name: str, text: str) -> None:
    assert list(rule(ROOT / name, text))


@pytest.mark.parametrize(
    "code",
    [
        "cdef int f(int a,\n            int b) noexcept nogil:\n    return 0\n",
        "cdef int f(int a) except -1 nogil\n",
        "cdef extern from 'x.h' nogil:\n    void g()\n",
        "cdef uint32_t a = f(1)\n",
        "cdef object f(int a):\n    return a\n",
        "cdef void (*callback)(int) noexcept nogil\n",
    ],
)
def test_right_exception_clauses_are_accepted(code: str) -> None:
    assert not list(exception_clauses(Path("a.pyx"), code))


def test_the_modules_of_a_folder_fit_on_a_screen() -> None:
    counts = Counter(
        path.parent.relative_to(ROOT)
        for path in project_files()
        if path.suffix in {".py", ".pyx"} and path.stem != "__init__"
    )
    product = {folder: count for folder, count in counts.items() if PRODUCT_FOLDERS.intersection(folder.parts[:1])}
    assert product
    assert not {str(folder): count for folder, count in product.items() if count > FOLDER_MODULES_MAX}


def uses_of_any(source: str) -> int:
    """Imports, comments and strings do not count."""
    nodes = ast.walk(ast.parse(source))
    return sum("Any" in (getattr(node, "id", None), getattr(node, "attr", None)) for node in nodes)


def test_the_uses_of_any_only_fall() -> None:
    assert uses_of_any("from typing import Any\ndef f(a: dict[str, Any]) -> typing.Any: 'Any'") == 2
    paths = [path for path in project_files() if is_python(path) and path.relative_to(ROOT).parts[0] in PRODUCT_FOLDERS]
    count = sum(uses_of_any(path.read_text("utf-8")) for path in paths)
    assert count <= ANY_MAX, "write the type that is known, or `object` if any value is allowed"
    assert count > ANY_MAX - 25, f"lower ANY_MAX to {count}"
