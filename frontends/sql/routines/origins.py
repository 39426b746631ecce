"""Where an error has happened, and to what: the items of GET DIAGNOSTICS that an error does not have as fields."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.frontends.sql.system import lookup, routines
from phantomdb.query.catalog.objects import Domain, Function, Table
from phantomdb.query.errors import CheckViolation, IntegrityViolation, QueryError

if TYPE_CHECKING:
    from phantomdb.frontends.sql.routines.frame import Frame
    from phantomdb.query.sessions.session import Session

# The checks of domains are compiled into plans, which keep nothing of them but these texts.
_OF_DOMAIN = re.compile(r"value for domain (.+?) violates check constraint |domain (.+) does not allow null values")
_OF_ROW = re.compile(r"(?:line|row) (\d+): ")  # as all readers and loaders of phantomdb/files begin their messages


class Call(NamedTuple):
    """A running body in PL/pgSQL. `function`: None for DO. `place`: as Frame has it."""

    function: Function | None
    place: str


class Subject(NamedTuple):
    """What an error is about, beside its own `table`, `column` and `constraint`."""

    schema: str | None = None
    datatype: str | None = None


def calls_of(frame: Frame) -> tuple[Call, ...]:
    """Returns the bodies that are running in the frame's session, the innermost first."""
    return tuple([Call(one.function, one.place) for one in reversed(frame.sql.frames) if one.place])


def calls_at(error: QueryError, frame: Frame) -> tuple[Call, ...]:
    """Returns the bodies that ran when the error was raised. The first frame that the error reaches must ask."""
    if "calls" not in vars(error):
        vars(error)["calls"] = calls_of(frame)
    calls: tuple[Call, ...] = vars(error)["calls"]
    return calls


def context_text(calls: Iterable[Call]) -> str:
    return "\n".join([f"PL/pgSQL function {_name(function)} {place}" for function, place in calls])


def context_of(error: Exception) -> str | None:
    """Returns context_text() of the bodies that an error has left, then its line of COPY; None if it has neither."""
    return "\n".join(filter(None, [context_text(vars(error).get("calls", ())), vars(error).get("copied")])) or None


@contextmanager
def copying_into(table: str) -> Iterator[None]:
    """Gives an error about one row the context by which loaders find that row, and set it aside."""
    try:
        yield
    except QueryError as error:
        if (place := _OF_ROW.match(str(error))) is not None:
            field, text = vars(error).get("field"), vars(error).get("field_text")
            column = "" if field is None else f", column {field}" + ("" if text is None else f': "{text}"')
            vars(error)["copied"] = f"COPY {table}, line {place[1]}{column}"
        raise


def _name(function: Function | None) -> str:
    if function is None:
        return "inline_code_block"
    catalog = lookup.catalog()
    if catalog.get(function.id) is None:  # the error has undone its creation, and perhaps that of its schema
        return function.name
    types = [lookup.type_name(catalog, number) for number in routines.argument_oids(function)]
    return f"{lookup.name_of(catalog, function)}({','.join(types)})"


def subject_of(error: Exception, session: Session) -> Subject:
    """Returns what RAISE has named, or else what has the violated constraint. An error has only the name of its table
    or domain, which tells no schema if several have one of that name."""
    if not isinstance(error, IntegrityViolation):
        return Subject(getattr(error, "schema", None), getattr(error, "datatype", None))
    catalog, of_domain = session.catalog, _OF_DOMAIN.match(str(error))
    name, database = of_domain and (of_domain[1] or of_domain[2]), catalog.database(session.name)
    found = [
        catalog.find_object((Domain,), [schema.id], name) if name else catalog.find([schema.id], error.table or "")
        for schema in ([] if database is None else catalog.schemas(database.id))
    ]
    items = [item for item in found if item is not None]
    if len(items) != 1:
        return Subject(None, name)
    (item,) = items
    columns = item.columns if isinstance(item, Table) else ()
    number = next((column.domain for column in columns if column.name == error.column), None)
    if number is not None and (isinstance(error, CheckViolation) or not catalog.domain(number).is_nullable):
        item = catalog.domain(number)
    return Subject(catalog.schema_by_id(item.schema).name, item.name if isinstance(item, Domain) else None)
