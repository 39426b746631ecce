"""Runs statements with constants in their text as statements with parameters, so that those that differ only in their
constants share one plan.

    SELECT word FROM t WHERE id = 4711 LIMIT 5        ->  SELECT word FROM t WHERE id = $1 LIMIT 5         [4711]
    INSERT INTO t VALUES (1, 'a'), (2, 'b')           ->  INSERT INTO t VALUES ($1, $2)        [(1, 'a'), (2, 'b')]

_ext/text/sql_text.pyx finds the constants, and ../liftable.py decides once for each shape which may be lifted.
A plain one is lifted once it has had a second value. A nested one is often an option with few values, such as a unit or
a period, each of which is worth its own plan; so those are lifted only when they keep changing.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from decimal import Decimal
from typing import NamedTuple

from phantomdb.core._ext.text import sql_text
from phantomdb.core.errors.statements import QueryError
from phantomdb.core.support.bounded import Bounded
from phantomdb.frontends.sql._ext.passed_values import parameter_values, passed_types
from phantomdb.frontends.sql.parameters import PLAIN, Parameters, are_among, parameter_types
from phantomdb.frontends.sql.syntax.parse import Statement

Constant = int | Decimal | str | bool | None  # as sql_text reads it from a text
TEXTS_MAX = 100  # of one template, by its fixed values
LONG_LIST = 1000  # constants in a list that goes as one parameter
DIFFERENT_TEXTS = 8  # of one shape, from which on its nested constants are lifted
_NONE: frozenset[int] = frozenset()
_ARRAY_OF_ARRAYS = re.compile(r"\s*\{\s*\{")


class Liftable(NamedTuple):
    """What the analysis of a shape finds. Constants are given by their numbers."""

    constants: frozenset[int] = frozenset()  # those that may be parameters
    parameter_count: int = 0  # that the text has already
    arrays: frozenset[int] = frozenset()  # those that are read as arrays
    nested: frozenset[int] = frozenset()


class GeneralText(NamedTuple):
    """A text in which further parameters follow the `parameter_count` that it had. They replace those of the
    `constants` of its `shape` that are `free`."""

    text: str
    parameter_count: int
    shape: str
    constants: Sequence[Constant]
    free: tuple[int, ...]

    @property
    def values(self) -> list[Constant]:
        return [self.constants[index] for index in self.free]


class Template:
    """The statements of one shape. `free`: which of their constants are parameters; the others stay in the text, where
    the planner can use their values. `first`: the hashes of the first statement's constants. `liftable` None: it has
    not been analysed, since all statements have had those."""

    __slots__ = ("_first", "_fixed", "_liftable", "_seen", "_texts", "_watched", "arrays", "free", "parameter_count")

    def __init__(self, first: Sequence[int], liftable: Liftable | None = None, free: Collection[int] = ()) -> None:
        self._first, self._liftable, self.free = first, liftable, tuple(sorted(free))
        self._seen: set[frozenset[tuple[int, int]]] = set()  # of each text, the nested constants that have changed
        self.parameter_count = 0 if liftable is None else liftable.parameter_count
        self.arrays = _NONE if liftable is None else liftable.arrays.intersection(free)
        self._fixed: Sequence[int] = range(len(first))
        self._watched: Sequence[int] = self._fixed
        if liftable is not None:
            self._fixed = tuple([index for index in self._fixed if index not in free])
            self._watched = tuple([index for index in self._fixed if index in liftable.constants])
        self._texts: Bounded[tuple[str, ...], str] = Bounded(TEXTS_MAX)

    def takes(self, constants: Sequence[Constant]) -> bool:
        """Returns whether there are parameters, and these constants can be their values. '{{1}}'::integer[] has as many
        dimensions as its text, which a parameter cannot have."""
        return bool(self.free) and not any(_ARRAY_OF_ARRAYS.match(str(constants[index])) for index in self.arrays)

    def after(self, constants: Sequence[Constant], analyse: Callable[[], Liftable]) -> Template:
        """Returns the template once it has seen these constants: this one, or one with more parameters."""
        changed = {index for index in self._watched if hash(constants[index]) != self._first[index]}
        if not changed:
            return self
        liftable = self._liftable or analyse()
        changed &= liftable.constants
        if nested := changed & liftable.nested:
            self._seen.add(frozenset([(index, hash(constants[index])) for index in nested]))
            if len(self._seen) + 1 >= DIFFERENT_TEXTS:
                changed.update([index for seen in list(self._seen) for index, _ in seen])
            else:
                changed -= nested
        if not changed and self._liftable is not None:
            return self
        template = Template(self._first, liftable, changed.union(self.free))
        template._seen = self._seen
        return template

    def text(self, original: str, constants: Sequence[Constant]) -> str:
        """Returns the text with parameters, which follow its own. It is the same for the same fixed constants."""
        key = tuple([str(constants[index]) for index in self._fixed])  # 1.0 equals 1.00
        text = self._texts.get(key)
        if text is None:
            spans = sql_text.constants(original)
            text = _replaced(original, [spans[index] for index in self.free], self.parameter_count + 1)
            self._texts.put(key, text)
        return text

    def original_position(self, original: str, text: str, position: int) -> int:
        """Returns the position in the original text of one in the text with parameters; characters from 1."""
        spans = sql_text.constants(original)
        return _original_position(original, [spans[index] for index in self.free], text, position)


class LongLists:
    """A statement with long lists in its text. Each list becomes one parameter: the plan need not hold its constants.

    SELECT word FROM t WHERE id IN (1, 2, ...)    ->    SELECT word FROM t WHERE id IN ($1)    [[1, 2, ...]]
    """

    def __init__(self, original: str, lists: Sequence[tuple[int, int, list[Constant]]]) -> None:
        self._original, self._spans = original, [(start, stop) for start, stop, _ in lists]
        self.text, self.lists = _replaced(original, self._spans), [items for _, _, items in lists]

    @contextmanager
    def placing(self) -> Iterator[None]:
        """Errors raised inside it get their position in the original text."""
        try:
            yield
        except QueryError as error:
            if error.position is not None:
                error.position = _original_position(self._original, self._spans, self.text, error.position)
            raise


def long_lists(text: str) -> LongLists | None:
    """Returns the statement with a parameter for each long list of constants, or None if it has no such lists."""
    lists = [item for item in sql_text.lists(text, LONG_LIST) if _has_one_class(item[2])]
    return LongLists(text, lists) if lists and len(sql_text.statements(text)) == 1 else None


def with_parameter_lists(statement: Statement, parameters: Parameters) -> tuple[Statement, list[object]] | None:
    """Does what long_lists() does for long lists of parameters, IN (?, ?, ...), as SQLAlchemy writes them. Returns the
    statement with one parameter for each list, and its values; or None if it has no such lists."""
    if len(parameters) < LONG_LIST or statement.word not in ("", "SELECT", "WITH", "UPDATE", "DELETE", "INSERT"):
        return None
    parameter_types(statement.parameters, *passed_types(parameters))  # each must have a value
    values, replaced = parameter_values(statement.parameters, parameters), []
    for start, stop, numbers in statement.parameter_lists():
        items = [values[number - 1] for number in numbers]
        if len(items) >= LONG_LIST and _has_one_class(items) and are_among(PLAIN, set(map(type, items))):
            values.append(items)
            replaced.append((start, stop, len(values)))
    return (statement.with_parameters(replaced, len(values)), values) if replaced else None


def _has_one_class(items: Sequence[object]) -> bool:
    classes = set(map(type, items)) - {None.__class__}
    return len(classes) == 1 or classes == {int, Decimal}


def unified(rows: Sequence[tuple[Constant, ...]]) -> Sequence[tuple[Constant, ...]]:
    """Returns the rows, with Decimal for whole numbers in columns that have decimals, too: one class for each
    column."""
    columns = list(zip(*rows, strict=True))
    mixed = [number for number, column in enumerate(columns) if {int, Decimal} <= set(map(type, column))]
    for number in mixed:
        columns[number] = tuple([Decimal(value) if value.__class__ is int else value for value in columns[number]])
    return list(zip(*columns, strict=True)) if mixed else rows


def _replaced(text: str, spans: Sequence[tuple[int, int]], first: int = 1) -> str:
    """Returns the text with $1, $2, ... in place of the spans."""
    data, pieces, copied = text.encode(), list[bytes](), 0
    for number, (start, stop) in enumerate(spans, first):
        pieces += [data[copied:start], b"$%d" % number]
        copied = stop
    return b"".join([*pieces, data[copied:]]).decode()


def _original_position(original: str, spans: Sequence[tuple[int, int]], text: str, position: int) -> int:
    """Returns the position in the original text of one in `text`, which _replaced() made; characters from 1."""
    offset, longer = len(text[: position - 1].encode()), 0
    for number, (start, stop) in enumerate(spans, 1):
        begin = start - longer
        if offset < begin:
            break
        end = begin + len(f"${number}")
        if offset < end:
            offset = begin
            break
        longer = stop - end
    return len(original.encode()[: offset + longer].decode(errors="ignore")) + 1
