"""What a version offers to programs: names, signatures, error codes, commands, flags, routes and metrics.

Run as a script, with a release on the path, it prints that release's record for tests/samples/interfaces/:

    PYTHONPATH=build/released/COMMIT python -P tests/support/interface.py > tests/samples/interfaces/COMMIT.txt

A record has sections, `[phantomdb.dbapi]` or `[routes]`, with one line for each thing. It leaves out the lines that the
records of earlier releases have. The script must run with every release, so it imports nothing from `tests`.
"""

from __future__ import annotations

import asyncio
import inspect
import pkgutil
import sys
import tempfile
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import AsyncExitStack, ExitStack, closing, contextmanager, suppress
from importlib import import_module
from importlib.util import find_spec
from inspect import Parameter
from pathlib import Path
from types import ModuleType
from typing import Any

import httpx
import typer

import phantomdb
import phantomdb.server

RECORDS = Path(__file__).resolve().parents[1] / "samples" / "interfaces"
# Modules that the manual tells programs to import. Their classes are recorded with all public members.
FOR_PROGRAMS = """phantomdb phantomdb.aio phantomdb.dbapi phantomdb.errors phantomdb.server phantomdb.server.run
    phantomdb.client.cluster phantomdb.spark phantomdb.sqlalchemy phantomdb.testing phantomdb.plugin.frontend""".split()
# The same for authors of frontends, in the releases before `phantomdb.plugin`. Of the rest of that package only the
# names and their own signatures are recorded.
BEFORE_PLUGIN = """core.errors core.options core.filesystems core.maintenance core.values core.frontends
    core.catalog.objects core.catalog.alteration core.catalog.constraints core.catalog.catalog core.catalog.definition
    core.query.builder core.query.errors core.query.plan core.query.result core.query.session
    core.query.functions.registry frontends.graphql.limits""".split()
_MISSING = object()
Record = dict[str, list[str]]  # lines by section


def read(path: Path) -> Record:
    _, *sections = f"\n{path.read_text('utf-8')}".split("\n[")
    return {title: lines.strip().splitlines() for title, lines in (section.split("]\n", 1) for section in sections)}


def signature_of(thing: object) -> str:
    """Return a text such as `(a, /, b=, *, c=, **)`, or an empty one for what has no signature."""
    try:
        parameters = list(inspect.signature(thing).parameters.values())
    except (TypeError, ValueError, NameError):  # the last: msgspec evaluates the annotations of its structs
        return ""
    while parameters and parameters[-1].name[0] == "_" and parameters[-1].default is not Parameter.empty:
        parameters.pop()

    def of_kind(kind: object) -> list[str]:
        return [one.name + "=" * (one.default is not one.empty) for one in parameters if one.kind is kind]

    words = [*only, "/"] if (only := of_kind(Parameter.POSITIONAL_ONLY)) else []
    words += of_kind(Parameter.POSITIONAL_OR_KEYWORD)
    if of_kind(Parameter.VAR_POSITIONAL):
        words.append("*more")
    elif of_kind(Parameter.KEYWORD_ONLY):
        words.append("*")
    words += of_kind(Parameter.KEYWORD_ONLY) + ["**"] * len(of_kind(Parameter.VAR_KEYWORD))
    return f"({', '.join(words)})"


# ---------------------------------------------------------------- Python's names


def module_named(name: str) -> ModuleType:
    """`phantomdb.errors` was an attribute before it became a module."""
    return phantomdb.errors if name == "phantomdb.errors" else import_module(name)


def _is_ours(thing: object) -> bool:
    return str(getattr(thing, "__module__", "")).startswith("phantomdb")


def _public_names(module: ModuleType) -> list[str]:
    if hasattr(module, "__all__"):
        return sorted(module.__all__)
    defined = (name for name, value in vars(module).items() if getattr(value, "__module__", None) == module.__name__)
    return sorted(name for name in defined if name[0] != "_")


def has_member(thing: object, name: str) -> bool:
    """Some names are in dir() only to raise an AttributeError with advice. A property that refuses is a member."""
    with suppress(import_module("phantomdb.dbapi").Error):
        if inspect.iscoroutine(member := getattr(thing, name, _MISSING)):  # a property of asyncio's client
            member.close()
        return member is not _MISSING
    return True


def _members(thing: object) -> Iterator[str]:
    """The public members that PhantomDB has defined, of a class or of an object."""
    kind = thing if isinstance(thing, type) else type(thing)
    inherited = {name for base in kind.__mro__ if not _is_ours(base) for name in vars(base)}
    for name in dir(thing):
        if name[0] != "_" and name not in inherited and has_member(thing, name):
            is_method = inspect.isroutine(inspect.getattr_static(thing, name, None))
            yield name + (signature_of(getattr(thing, name)) if is_method else "")


def _names(module: ModuleType, *, with_members: bool) -> Iterator[str]:
    for name in _public_names(module):
        thing = getattr(module, name)
        yield name + (signature_of(thing) if _is_ours(thing) else "")
        is_error = isinstance(thing, type) and issubclass(thing, BaseException)
        if with_members and isinstance(thing, type) and _is_ours(thing) and not is_error:
            yield from (f"{name}.{member}" for member in _members(thing))


@contextmanager
def held_objects() -> Iterator[dict[str, object]]:
    """The objects that programs get without importing their classes, by the calls that give them."""
    with ExitStack() as stack:
        folder, held = stack.enter_context(tempfile.TemporaryDirectory()), {}
        for way in ("open", "connect") if hasattr(phantomdb, "connect") else ("open",):
            db = stack.enter_context(getattr(phantomdb, way)(f"{folder}/{way}"))
            db.sql("CREATE TABLE item (id integer PRIMARY KEY)")
            items, transaction = db.collection("item"), stack.enter_context(db.transaction())
            sharing = {"shared": True} if way == "connect" else {}
            connection = import_module("phantomdb.dbapi").connect(f"{folder}/{way}-dbapi", **sharing)
            things = {
                "": db,
                ".kv": db.kv,
                ".kv.snapshot()": stack.enter_context(closing(db.kv.snapshot())),
                ".transaction()": transaction,
                ".transaction().kv": transaction.kv,
                ".sql()": db.sql("SELECT 1"),
                ".graphql()": db.graphql("{ __typename }"),
                ".live()": stack.enter_context(closing(db.live("SELECT id FROM item"))),
                ".changes()": stack.enter_context(closing(db.changes())),
                ".documents": db.documents,
                ".collection()": items,
                ".collection().find()": items.find(),
                ".collection().aggregate()": items.aggregate([]),
                ".collection().watch()": stack.enter_context(closing(items.watch())),
                " by DB-API": stack.enter_context(closing(connection)),
                " by DB-API .cursor()": connection.cursor(),
            }
            held |= {f"{way}(){call}": thing for call, thing in things.items()}
        if hasattr(phantomdb, "connect"):
            runner, awaited = stack.enter_context(asyncio.Runner()), AsyncExitStack()
            stack.callback(lambda: runner.run(awaited.aclose()))
            held |= runner.run(_awaited_objects(awaited, f"{folder}/connect"))
        yield held


async def _awaited_objects(stack: AsyncExitStack, folder: str) -> dict[str, object]:
    db = await stack.enter_async_context(import_module("phantomdb.aio").connect(folder))
    async with db.transaction() as transaction:
        things = {"": db, ".kv": db.kv, ".transaction()": transaction, ".collection()": db.collection("item")}
    return {f"aio.connect(){call}": thing for call, thing in things.items()}


# ---------------------------------------------------------------- what is only listed


def error_codes() -> Iterator[str]:
    for name in _public_names(phantomdb.errors):
        if isinstance(code := getattr(getattr(phantomdb.errors, name), "code", None), str):
            yield f"{name} {code}"


def commands() -> Iterator[str]:
    """Each command, and the same with each of its flags."""

    def below(words: str, command: Any) -> Iterator[str]:
        yield words
        for parameter in command.params:
            yield from (f"{words} {flag}" for flag in (*parameter.opts, *parameter.secondary_opts) if flag[0] == "-")
        for name, inner in getattr(command, "commands", {}).items():
            yield from below(f"{words} {name}", inner)

    import_module("phantomdb.cli.commands")  # which adds its commands
    return below("phantomdb", typer.main.get_command(import_module("phantomdb.cli.app").app))


@contextmanager
def _application() -> Iterator[Any]:
    with tempfile.TemporaryDirectory() as folder, phantomdb.open(folder) as db:
        yield phantomdb.server.application(db)


def routes() -> Iterator[str]:
    with _application() as application:
        for route in application.routes:
            for method in sorted(getattr(route, "methods", None) or [type(route).__name__]):
                yield f"{method} {route.path}"


def metrics() -> Iterator[str]:
    """Those of a server that is in no cluster."""

    async def ask(application: Any) -> str:
        async with (
            application.router.lifespan_context(application),
            httpx.AsyncClient(transport=httpx.ASGITransport(application), base_url="http://127.0.0.1") as client,
        ):
            return (await client.get("/metrics")).raise_for_status().text

    with _application() as application:
        for line in asyncio.run(ask(application)).splitlines():
            if line.startswith("# TYPE phantomdb"):
                yield line.split()[2]


LISTS: dict[str, Callable[[], Iterator[str]]] = {
    "error codes": error_codes,
    "commands": commands,
    "routes": routes,
    "metrics": metrics,
}


def record() -> Record:
    """Of the version that is imported."""
    sections: Record = {}
    if find_spec("phantomdb.plugin"):
        found = pkgutil.iter_modules(import_module("phantomdb.plugin").__path__, "phantomdb.plugin.")
        whole, topics = FOR_PROGRAMS, [topic.name for topic in found if "._" not in topic.name] or ["phantomdb.plugin"]
    else:
        whole, topics = [*FOR_PROGRAMS, *(f"phantomdb.{name}" for name in BEFORE_PLUGIN)], []
    for name in (*whole, *topics):
        with suppress(ModuleNotFoundError):  # a later release has added it
            sections[name] = list(_names(module_named(name), with_members=name in whole))
    with held_objects() as held:
        sections |= {title: list(_members(thing)) for title, thing in held.items()}
    return sections | {title: list(dict.fromkeys(lines())) for title, lines in LISTS.items()}


def main() -> None:
    # An editable install would supply today's modules where the release has none.
    sys.meta_path[:] = [finder for finder in sys.meta_path if "editable" not in finder.__module__]
    earlier = defaultdict(set)
    for path in RECORDS.glob("*.txt"):
        for title, lines in read(path).items():
            earlier[title].update(lines)
    for title, lines in record().items():
        if new_lines := [line for line in lines if line not in earlier[title]]:
            print(f"[{title}]", *new_lines, sep="\n", end="\n\n")


if __name__ == "__main__":
    main()
