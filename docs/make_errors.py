"""Writes docs/reference/errors.md from the classes of the errors: `python docs/make_errors.py`."""

from __future__ import annotations

from pathlib import Path

from phantomdb import errors
from phantomdb.server import failures

CLASSES = [
    value
    for name in dir(errors)
    if isinstance(value := getattr(errors, name), type) and issubclass(value, errors.PhantomError)
]


def table(header: list[str], rows: list[list[str]]) -> str:
    return "\n".join(
        ["| " + " | ".join(header) + " |", "|---" * len(header) + "|", *("| " + " | ".join(row) + " |" for row in rows)]
    )


def name(error: type, base: type) -> str:
    """With the class above it, unless the whole table has that one."""
    parent = error.__bases__[0]
    parents = ", ".join(one.__name__ for one in error.__bases__ if one is parent or issubclass(one, errors.QueryError))
    return f"`{error.__name__}`" + ("" if parent is base or error is base else f" ({parents})")


def meaning(error: type[errors.PhantomError]) -> str:
    return vars(error).get("advice") or (error.__doc__[0].lower() + error.__doc__[1:]).partition(".")[0]


STATEMENTS = sorted((error for error in CLASSES if issubclass(error, errors.QueryError)), key=lambda one: one.sqlstate)
DOCUMENTS = sorted((error for error in CLASSES if issubclass(error, errors.DocumentError)), key=lambda one: one.number)
OTHERS = [error for error in CLASSES if error not in STATEMENTS + DOCUMENTS]
HTTP = sorted(
    (
        error
        for error in vars(failures).values()
        if isinstance(error, type) and issubclass(error, failures.RequestError)
    ),
    key=lambda one: one.status,
)

OTHERS_TABLE = table(
    ["class", "`code`", "`retry`", "meaning"],
    [
        [name(error, errors.PhantomError), f"`{error.code}`", "yes" if error.retry else "", meaning(error)]
        for error in OTHERS
    ],
)
STATEMENTS_TABLE = table(
    ["`sqlstate`", "class", "`code`"],
    [[error.sqlstate, name(error, errors.QueryError), f"`{error.code}`"] for error in STATEMENTS],
)
DOCUMENTS_TABLE = table(
    ["`code`", "class", "`phantom_code`"],
    [
        [
            "varies" if error is errors.ExpressionError else str(error.number),
            name(error, errors.DocumentError),
            f"`{error.phantom_code}`",
        ]
        for error in DOCUMENTS
    ],
)
HTTP_TABLE = table(
    ["status", "`code`", "meaning"], [[str(error.status), f"`{error.code}`", error.advice] for error in HTTP]
)

PAGE = f"""# Errors

All classes are in `phantomdb.errors`, and all but [a few](#other-classes) derive from `PhantomError`. They can be
pickled and copied. `code` is stable across releases, so test and log that, not the message. `retry` says whether the
same call may succeed when it is repeated. A name in brackets is the class that also catches the error.
`python docs/make_errors.py` writes this page.

```python
import phantomdb
from phantomdb.errors import UndefinedTable

with phantomdb.open(":memory:") as db:
    try:
        db.sql("SELECT * FROM nothing")
    except UndefinedTable as error:
        assert (error.code, error.sqlstate, error.position) == ("undefined_table", "42P01", 15)
```

[`phantomdb.dbapi`](../data/sql.md#db-api) raises the classes of PEP 249. GraphQL reports errors in its response, with
these codes and [some of its own](../guides/graphql-server.md#limits), such as `GRAPHQL_VALIDATION_FAILED`.

## The store and connections

`path`, `offset` and `errno` are set where a file is involved. [Failures](../operations/failures.md#an-unknown-commit)
says what to do when a commit is unknown.

{OTHERS_TABLE}

## Statements

These derive from `QueryError`. `sqlstate` is PostgreSQL's. `position` counts the statement's characters from 1;
`table`, `column`, `constraint` and `detail` say what the error is about. Each is None where it is not known.

{STATEMENTS_TABLE}

## Documents

These derive from `DocumentError` and from PyMongo's `OperationFailure`, so either catches them. As PyMongo's programs
expect, `code` is MongoDB's number; the stable code is `phantom_code`. An `ExpressionError` has
MongoDB's number for its case, such as 40324 for an unknown stage.

{DOCUMENTS_TABLE}

## Other classes

| class | of | when |
|---|---|---|
| `BulkWriteError` | PyMongo | a write of `insert_many` or `bulk_write` has failed |
| `InvalidName` | PyMongo | the name of a collection is empty or has a `$` |
| `InvalidOperation` | PyMongo | `bulk_write` has no requests, or an option is set on a cursor that has run |
| `InvalidDocument` | BSON | a document cannot hold a value or name |
| `NotSendable` | `TypeError` | by `connect`: a value is of a type that neither SQL nor documents have |
| `FileGuess` | `UserWarning` | `load` has guessed how to read a file |

Python's own classes report mistakes in a call: `TypeError` an argument of the wrong type; as in PyMongo, `ValueError`
an update without operators and `OverflowError` an integer beyond 64 bits in a document; by `connect`,
`UnicodeEncodeError` a text with a lone surrogate, which in a process is `BadValue` in documents and 22021 in SQL.

## HTTP

The [server](../operations/server.md) answers with the codes above, and refuses a request itself with these:

{HTTP_TABLE}
"""

if __name__ == "__main__":
    (Path(__file__).parent / "reference" / "errors.md").write_text(PAGE, "utf-8")
