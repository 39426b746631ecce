"""Writes docs/errors.md from the classes of the errors: `python docs/make_errors.py`."""
from __future__ import annotations

from pathlib import Path

from phantomdb import errors
from phantomdb.server import failures

CLASSES = [value for name in dir(errors)
           if isinstance(value := getattr(errors, name), type) and issubclass(value, errors.PhantomError)]


def table(header: list[str], rows: list[list[str]]) -> str:
    return "\n".join(["| " + " | ".join(header) + " |", "|---" * len(header) + "|",
                      *("| " + " | ".join(row) + " |" for row in rows)])


def name(error: type, base: type) -> str:
    """With the class above it, unless the whole table has that one."""
    parent = error.__bases__[0]
    return f"`{error.__name__}`" + ("" if parent is base or error is base else f" ({parent.__name__})")


def meaning(error: type[errors.PhantomError]) -> str:
    return vars(error).get("advice") or (error.__doc__[0].lower() + error.__doc__[1:]).partition(".")[0]


STATEMENTS = sorted((error for error in CLASSES if issubclass(error, errors.QueryError)), key=lambda one: one.sqlstate)
DOCUMENTS = sorted((error for error in CLASSES if issubclass(error, errors.DocumentError)), key=lambda one: one.number)
OTHERS = [error for error in CLASSES if error not in STATEMENTS + DOCUMENTS]
HTTP = sorted((error for error in vars(failures).values()
               if isinstance(error, type) and issubclass(error, failures.RequestError)), key=lambda one: one.status)

OTHERS_TABLE = table(["class", "`code`", "`retry`", "meaning"], [
    [name(error, errors.PhantomError), f"`{error.code}`", "yes" if error.retry else "", meaning(error)]
    for error in OTHERS])
STATEMENTS_TABLE = table(["`sqlstate`", "class", "`code`"], [
    [error.sqlstate, name(error, errors.QueryError), f"`{error.code}`"] for error in STATEMENTS])
DOCUMENTS_TABLE = table(["`code`", "class", "`phantom_code`"], [
    [str(error.number), name(error, errors.DocumentError), f"`{error.phantom_code}`"] for error in DOCUMENTS])
HTTP_TABLE = table(["status", "`code`", "meaning"], [
    [str(error.status), f"`{error.code}`", error.advice] for error in HTTP])

PAGE = f"""# Errors

Made by `python docs/make_errors.py`; `tests/docs/test_docs.py` fails when it is out of date.

All classes are in `phantomdb.errors`, and derive from `PhantomError`. `code` is stable across releases, so test and log
that, not the message. `retry` says whether the same call may succeed when it is repeated. A name in brackets is the
class that also catches the error.

```python
import phantomdb
from phantomdb.errors import UndefinedTable

with phantomdb.open(":memory:") as db:
    try:
        db.sql("SELECT * FROM nothing")
    except UndefinedTable as error:
        assert (error.code, error.sqlstate, error.position) == ("undefined_table", "42P01", 15)
```

An argument of the wrong type is Python's `TypeError`. [`phantomdb.dbapi`](sql.md#db-api) raises the classes of PEP 249.
GraphQL reports errors in its response, with these codes and [some of its own](graphql.md#limits).

## The store and connections

`path`, `offset` and `errno` are set where a file is involved. [Clients](clients.md#when-the-server-is-lost) says what
to do when a server is lost.

{OTHERS_TABLE}

## Statements

These derive from `QueryError`. `sqlstate` is PostgreSQL's. `position` counts the statement's characters from 1;
`table`, `column`, `constraint` and `detail` say what the error is about. Each is None where it is not known.

{STATEMENTS_TABLE}

## Documents

These derive from `DocumentError` and from PyMongo's `OperationFailure`, so either catches them. As PyMongo's programs
expect, `code` is MongoDB's number; the stable code is `phantom_code`. PyMongo's `BulkWriteError` and `InvalidOperation`
and BSON's `InvalidDocument` are raised as they are.

{DOCUMENTS_TABLE}

## HTTP

The [server](server.md) answers with the codes above, and refuses a request itself with these:

{HTTP_TABLE}
"""

if __name__ == "__main__":
    Path(__file__).with_name("errors.md").write_text(PAGE, "utf-8")
