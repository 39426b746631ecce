"""The statement cache of one connection: the numbers of its texts, the columns that its client knows of each, and what
runs a text inline (fast_calls.py).

    a text, with its parameters in a list or a map --------------------------> its Known, and the values for that
    a text without parameters --> its shape and constants, by sql_text.lift() --^
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, cast

from phantomdb.frontends.sql._ext import Shape, lift
from phantomdb.protocol.types import type_to_wire
from phantomdb.query.values import in_documents
from phantomdb.query.values.outputs import document_rows

if TYPE_CHECKING:
    from phantomdb.frontends.sql.frontend import SqlSession
    from phantomdb.query.prepared.statements import Prepared
    from phantomdb.query.result import Result

TEXTS_MAX = 1000  # that a connection may refer to by number; and that it runs inline
TEXT_LENGTH_MAX = 1 << 14  # longer statements contain their values, and are not repeated


class Known:
    """A statement that may run inline. `values_of` gives its values for the parameters of a call, or for the constants
    of a text, or None if these do not fit; without it they are the parameters themselves."""

    __slots__ = ("columns", "gives_documents", "is_read", "names", "prepared", "stored_types", "types", "values_of")

    def __init__(self, prepared: Prepared, values_of: Callable[..., list[object] | None] | None) -> None:
        self.prepared, self.values_of = prepared, values_of
        self.is_read = prepared.direct is not None and prepared.direct.apply is None  # it has nothing to commit
        self.stored_types: object = None  # of its last result

    def describe(self, result: Result, takes_json_text: bool) -> None:
        """Takes the columns of a result; `names` and `types` are those of an answer."""
        self.columns, self.stored_types = (result.names, result.types), result.types
        self.gives_documents = not takes_json_text and document_rows(result.types) is not None
        sent = map(in_documents, result.types) if self.gives_documents else result.types
        self.names = list(result.names) if result.has_rows else None
        self.types = list(map(type_to_wire, sent)) if result.has_rows else None


class Statements:
    """For the thread that runs the connection's call."""

    def __init__(self) -> None:
        self.takes_json_text = False  # the client
        self.texts: list[str] = []  # by their numbers
        self.columns: dict[int | None, object] = {}  # of their results, as the client knows them
        self._numbers: dict[str, int] = {}
        self._by_text: dict[str, Known] = {}
        self._by_shape: dict[str, Known] = {}

    def number_of(self, text: str) -> int | None:
        """None: the text is too long, or one too many."""
        number = self._numbers.get(text)
        if number is None and len(self.texts) < TEXTS_MAX and len(text) <= TEXT_LENGTH_MAX:
            number = self._numbers[text] = len(self.texts)
            self.texts.append(text)
        return number

    def find(self, text: str, parameters: object) -> tuple[Known, Sequence[object]] | None:
        """Returns the statement for a call, and its values."""
        if parameters == {}:
            parameters = []
        if (known := self._by_text.get(text)) is None:
            is_liftable = parameters == [] and self._by_shape and len(text) <= TEXT_LENGTH_MAX
            if not is_liftable or (lifted := lift(text)) is None or lifted[2] is not None:
                return None
            known, parameters = self._by_shape.get(lifted[0]), lifted[1]
        if known is None:
            return None
        values = parameters if known.values_of is None else known.values_of(parameters)
        return (known, values) if type(values) is list else None

    def learn(self, sql: SqlSession, text: str, parameters: object, result: Result) -> None:
        """Called when a text has run in a thread of the SQL session `sql`."""
        if len(text) > TEXT_LENGTH_MAX or not isinstance(parameters, list | tuple | dict):
            return
        table, key, values_of = self._by_text, text, None
        self._by_text.pop(text, None)  # it has given up, and would hide its shape
        if not parameters:
            prepared, general = sql.cached_by_shape(text) or (None, None)
            if general is not None:
                table, key = self._by_shape, general.shape
                values_of = Shape(general.constants, general.free, general.serves).values_of
        elif isinstance(parameters, dict) or (prepared := sql.cached(text, parameters)) is None:
            if (order := sql._orders.get(text)) is None:
                return
            values_of = partial(_in_order, order.keys, type(parameters), len(parameters))
            values = values_of(parameters)
            prepared = None if values is None else sql.cached(cast("str", order), values)  # the order is its key
        if prepared is None or not prepared.may_run_inline:
            return
        if not self.takes_json_text and prepared.effects.may_write and document_rows(result.types) is not None:
            return  # it could not give up if the parsing of its json fails
        if key not in table and len(self._by_text) + len(self._by_shape) >= TEXTS_MAX:
            self.forget()
        table[key] = Known(prepared, values_of)

    def forget(self) -> None:
        """Afterwards nothing runs inline until it has been learned again. The numbers stay."""
        self._by_text.clear()
        self._by_shape.clear()


def _in_order(keys: Sequence[int | str], kind: object, count: int, parameters: object) -> list[object] | None:
    """The values of $1, $2, ... of a plan, for parameters that are named, or used in another order."""
    given = cast("dict[int | str, object]", parameters)  # or a list
    try:
        return [given[key] for key in keys] if type(given) is kind and len(given) == count else None
    except (LookupError, TypeError):
        return None
