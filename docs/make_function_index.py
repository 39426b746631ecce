"""Writes the indexes that say where each function is defined: `python docs/make_function_index.py`.

The script loads every module that may define functions, and notes the module that is loading at each registration.
"""

from __future__ import annotations

import inspect
import json
import sys
from collections import defaultdict
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from phantomdb.query.functions.registry import Overload

QUERY = Path(__file__).resolve().parent.parent / "query"
INDEX, LIBRARY_INDEX = QUERY / "functions" / "index.py", QUERY / "library" / "function_index.py"
SQL, SQL_PACKAGE = QUERY.parent / "frontends" / "sql" / "functions", "phantomdb.frontends.sql.functions."
FOLDERS = ("functions", "basic_types", "indexes", "library")
MODULES = ("access.domain_checks", "sessions.functions", "upgrade.ranks")  # of rooms that have other work, too
HEAD = '''"""Which module defines which functions, so that a statement loads only the modules that it needs.

Made by `python docs/make_function_index.py`. Modules are named from phantomdb.query. FOR_OWN_TYPES has the overloads
that the module of a type adds to common names such as `+`: they are loaded with that type, not at each call of `+`.
ONLY_IN_EXTENSIONS has, by extension, the names that PostgreSQL lacks without it. EXTENDED: the names to which the
service "functions" adds overloads.
"""

from __future__ import annotations
'''
SQL_HEAD = '''"""Which module defines which functions. Made by `python docs/make_function_index.py`."""

from __future__ import annotations
'''
LIBRARY_HEAD = '''"""Which module of the library defines which functions. query/functions/index.py explains the tables.

Made by `python docs/make_function_index.py`.
"""

from __future__ import annotations
'''


def definitions() -> dict[str, list[Overload]]:
    """The overloads by the module that registers them. The process must not have loaded any of these modules."""
    # The present indexes may be out of date, or hold the marks of a merge.
    sys.modules["phantomdb.query.functions.index"] = sys.modules[f"{SQL_PACKAGE}index"] = SimpleNamespace(
        NAMES={}, FOR_OWN_TYPES={}, ONLY_IN_EXTENSIONS={}, EXTENDED=set()
    )
    sys.modules["phantomdb.query.library.function_index"] = SimpleNamespace(NAMES={}, FOR_OWN_TYPES={})
    registry = import_module("phantomdb.query.functions.registry")
    found = defaultdict(list)
    register = registry.register

    def noting(overload: Overload) -> Overload:
        frame = inspect.currentframe()
        while frame.f_code.co_name != "<module>":
            frame = frame.f_back
        found[frame.f_globals["__name__"].removeprefix("phantomdb.query.")].append(overload)
        return register(overload)

    registry.register = noting
    for folder in FOLDERS:
        for path in sorted((QUERY / folder).rglob("[a-z]*.py")):
            import_module(".".join(("phantomdb.query", *path.relative_to(QUERY).with_suffix("").parts)))
    for module in MODULES:
        import_module(f"phantomdb.query.{module}")
    for path in sorted(SQL.glob("[a-z]*.py")):
        import_module(SQL_PACKAGE + path.stem)
    return found


def table(title: str, names_by_module: dict[str, set[str]]) -> str:
    """One name a line, so that changes of different modules merge."""
    lines = []
    for module, names in sorted(names_by_module.items()):
        if names:
            lines += [f'    "{module}": {{', *(f"        {json.dumps(name)}," for name in sorted(names)), "    },"]
    body = "\n".join(("{", *lines, "}")) if lines else "{}"
    return f"\n{title}: dict[str, set[str]] = {body}\n"


def indexes() -> dict[Path, str]:
    defined = definitions()
    of_types = {
        module
        for module in defined
        if module.startswith(("basic_types.", "indexes.", "library.types.", "library.indexes."))
    }
    common = [one for module in defined.keys() - of_types for one in defined[module] if not one.extension]
    common_names = {overload.name for overload in common}
    common_patterns = {str(pattern) for overload in common for pattern in overload.arguments}

    def needs_own_type(overload: Overload) -> bool:
        is_special = bool(overload.extension) or not common_patterns.issuperset(map(str, overload.arguments))
        return is_special and overload.name in common_names

    names, for_own_types = {}, {}
    for module, overloads in defined.items():
        names[module] = {overload.name for overload in overloads if not needs_own_type(overload)}
        for_own_types[module] = {overload.name for overload in overloads} - names[module]
    everything = [overload for overloads in defined.values() for overload in overloads]
    without_extensions = {overload.name for overload in everything if not overload.extension}
    only_in_extensions = defaultdict(set)
    for overload in everything:
        if overload.name not in without_extensions:
            only_in_extensions[overload.extension].add(overload.name)
    of_sql = {module: names.pop(module) for module in defined if module.startswith(SQL_PACKAGE)}
    assert not any(for_own_types[module] for module in of_sql)
    extended = set().union(*of_sql.values()) & set().union(*names.values(), *for_own_types.values())
    in_library = [module for module in defined if module.startswith("library.")]
    library_names = table("NAMES", {module: names.pop(module) for module in in_library})
    library_overloads = table("FOR_OWN_TYPES", {module: for_own_types.pop(module) for module in in_library})
    tables = {"NAMES": names, "FOR_OWN_TYPES": for_own_types, "ONLY_IN_EXTENSIONS": only_in_extensions}
    last = f"\nEXTENDED = {{{', '.join(map(json.dumps, sorted(extended)))}}}\n"
    return {
        INDEX: HEAD + "".join(map(table, tables, tables.values())) + last,
        LIBRARY_INDEX: LIBRARY_HEAD + library_names + library_overloads,
        SQL / "index.py": SQL_HEAD + table("NAMES", of_sql),
    }


if __name__ == "__main__":
    for path, text in indexes().items():
        path.write_text(text, "utf-8")
