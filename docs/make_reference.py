"""Writes the pages of reference from the source: `python docs/make_reference.py`.

The pages are edited by hand, except for what follows a marker, up to `<!-- end -->`:

    <!-- phantomdb.open -->                     a function, or a class with its public members
    <!-- phantomdb.Result: fetchone scalar -->  a class with these members only, or a module with these definitions
    <!-- phantomdb.Database: -store -->         a class without these members
    <!-- phantomdb.plugin -->                   the names of a module, by topic

Signatures and docstrings are read from the source text, or from the stub of an extension, so that annotations appear
as they are written and the pages do not depend on the version of Python.
"""

from __future__ import annotations

import ast
import pkgutil
import re
import sys
import textwrap
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from types import ModuleType

PAGES = [
    Path(__file__).parent / name
    for name in ("reference/api.md", "reference/plugin.md", "internals/plans-and-indexes.md")
]
MARKED = re.compile(r"^(<!-- (phantomdb[\w.]+)(?:: ([\w\s-]+?))? -->\n).*?^(?=<!-- end -->)", re.MULTILINE | re.DOTALL)
WORD = re.compile(r"\w+")
COLUMNS = 120

Definition = ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef


@cache
def source_of(module: str) -> str:
    """The text of one of PhantomDB's modules, or of its stubs. Raises LookupError for a module of another package."""
    if not module.startswith("phantomdb"):
        raise LookupError(f"{module} is not part of PhantomDB")
    path = Path(str(sys.modules[module].__file__))
    files = [path] if path.suffix == ".py" else sorted(path.parent.glob("*.pyi"))
    return "".join(file.read_text("utf-8") for file in files)


@cache
def definitions_in(module: str) -> dict[str, Definition]:
    return {node.name: node for node in ast.parse(source_of(module)).body if isinstance(node, Definition)}


def prose(node: Definition) -> str:
    """The docstring as Markdown. Indented paragraphs become blocks of code, and paths of pages become links."""
    paragraphs = []
    for paragraph in filter(None, (ast.get_docstring(node) or "").split("\n\n")):
        if paragraph.startswith(" ") or re.search(r"\S {2,}\S", paragraph):
            paragraphs.append(f"```text\n{textwrap.dedent(paragraph)}\n```")
            continue
        parts = re.split(r"(`[^`]*`)", " ".join(paragraph.split()))
        parts[::2] = [re.sub(r"[*<]|\b_|(?<=\])\(", r"\\\g<0>", part) for part in parts[::2]]
        text = re.sub(r"docs/([\w/-]*?([\w-]+)\.md)", r"[\2](../\1)", "".join(parts))
        paragraphs.append(textwrap.fill(text, COLUMNS, break_long_words=False, break_on_hyphens=False))
    return "\n\n".join(paragraphs)


def signature(name: str, node: ast.FunctionDef | ast.AsyncFunctionDef) -> str:
    returns = f" -> {ast.unparse(node.returns)}" if node.returns else ""
    if any(ast.unparse(decorator).endswith("property") for decorator in node.decorator_list):
        return name + returns.replace(" ->", ":", 1)
    parameters = re.sub(r"^(?:self|cls)\b(?:, /)?(?:, )?", "", ast.unparse(node.args)).replace("=", " = ")
    line = f"{'async ' * isinstance(node, ast.AsyncFunctionDef)}{name}({parameters}){returns}"
    unbroken = re.sub(r" (?!\*|\w+:)", "\0", line)  # a line may end only before a parameter
    return textwrap.fill(unbroken, 100, subsequent_indent="    ", break_long_words=False).replace("\0", " ")


def members(cls: type) -> dict[str, tuple[str, str]]:
    """The declaration and the description of each public member of a class, including those that it inherits."""
    found: dict[str, tuple[str, str]] = {}
    for base in (base for base in cls.__mro__ if base.__module__.startswith("phantomdb.")):
        body = definitions_in(base.__module__)[base.__name__].body
        described = {node.name for node in body if isinstance(node, ast.FunctionDef) and ast.get_docstring(node)}
        for node in body:
            match node:
                case ast.FunctionDef() if node.name in described and not ast.get_docstring(node):
                    pass  # an overload or a setter
                case ast.FunctionDef() | ast.AsyncFunctionDef():
                    found.setdefault(node.name, (signature(node.name, node), prose(node)))
                case ast.AnnAssign(target=ast.Name(id=name)) | ast.Assign(targets=[ast.Name(id=name)]):
                    lines = source_of(base.__module__).splitlines()[node.lineno - 1 : node.end_lineno]  # with comments
                    found.setdefault(name, (textwrap.dedent("\n".join(lines)), ""))
    return {name: member for name, member in found.items() if not name.startswith("_")}


def code(*lines: str) -> str:
    return "```py\n" + "\n".join(lines) + "\n```" if lines else ""


def topics_of(module: ModuleType) -> str:
    """A table of the names in `__all__` of a module's stub, by the comments between them."""
    listed = Path(str(module.__file__)).with_suffix(".pyi").read_text("utf-8").partition("\n__all__")[2]
    rows = ["| topic | names |", "|---|---|"]
    for part in listed.split("\n    # ")[1:]:
        topic, _, names = part.partition("\n")
        rows.append(f"| {topic} | {', '.join(f'`{name}`' for name in WORD.findall(names))} |")
    return "\n".join(rows)


def parts_of(path: str, chosen: list[str]) -> Iterator[str]:
    """The heading and the paragraphs for one name. Members without a docstring share one block of code."""
    thing, name = pkgutil.resolve_name(path), path.rpartition(".")[2]
    wanted = [each for each in chosen if not each.startswith("-")]
    if isinstance(thing, ModuleType):
        if not chosen:
            yield topics_of(thing)
        for each in wanted:
            yield from parts_of(f"{path}.{each}", [other for other in chosen if other not in wanted])
        return
    node = definitions_in(thing.__module__)[thing.__name__]
    if not isinstance(node, ast.ClassDef):
        yield from (
            f"### {name if path.startswith('phantomdb.plugin.') else path}",
            code(signature(name, node)),
            prose(node),
        )
        return
    public = members(thing)
    shown = [public[each] for each in wanted or public if f"-{each}" not in chosen]
    yield from (f"### {name}", prose(node), code(*(declaration for declaration, text in shown if not text)))
    for declaration, text in shown:
        if text:
            yield from (code(declaration), text)


def page(path: Path) -> str:
    def filled(marker: re.Match[str]) -> str:
        parts = parts_of(marker[2], (marker[3] or "").split())
        return marker[1] + "".join(f"\n{part}\n" for part in parts if part) + "\n"

    return MARKED.sub(filled, path.read_text("utf-8"))


if __name__ == "__main__":
    for each in PAGES:
        each.write_text(page(each), "utf-8")
