"""The SQL of a definition, with what the binder found in the place of each name, `*` and constant.

    SELECT a FROM t     ("SELECT ", ColumnName("a", 0, 1), Label("", "a"), " FROM ", RelationName("t", 0), Alias("", 0))
                        ranges: (Range("t", relation=17, columns=((1, "a"), (2, "b"))),)

It is made once, with the plan, and means the same under any settings and after any RENAME.

    printer.py      turns it into text again, with today's names
    holders.py      the parts of objects that have one
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.query.plans.plan import Literal


class Range(Struct, frozen=True):
    """What has columns in a definition: an item of FROM, the target of a change, a composite value, or the table that
    an expression belongs to. Names are those of the time of the definition."""

    name: str  # by which columns are qualified
    relation: int = 0  # the id of the object whose columns it has; 0 for a subquery and its like, and for the owner
    columns: tuple[tuple[int, str], ...] = ()  # (number, name), as printer.columns_of() gives them
    kind: str = "other"  # "from", "target", "owner" or "other". Only the first two have an Alias
    has_alias: bool = False  # `name` is not the relation's
    column_aliases: tuple[str, ...] = ()


class Piece(Struct, frozen=True):
    """A part of the text that is printed from its meaning. `written`: what the user had in its place, if anything."""

    written: str


class ObjectName(Piece, frozen=True):
    """A user's type, function, collation or operator. `path`: its schema and name at the time of the definition."""

    object: int
    path: tuple[str, str]


class RelationName(ObjectName, frozen=True):
    range: int  # an index of Resolved.ranges
    is_only: bool = False


class ObjectConstant(ObjectName, frozen=True):
    """The quoted name in 'item'::regclass, 'mood'::regtype or nextval('receipt')."""

    suffix: str = ""  # the brackets of an array type, or the parameters of a function
    index: str = ""  # the name of the index that is meant; `object` is then its table


class BuiltIn(Piece, frozen=True):
    """A name in pg_catalog or an extension. Where it needs its schema, that goes between the texts of `qualified`."""

    plain: str
    qualified: tuple[str, ...]
    extension: str = ""


class ImpliedOperator(Piece, frozen=True):
    """The place of an extension's operator that the syntax leaves unnamed, as BETWEEN does. It prints nothing."""

    extension: str


class Alias(Piece, frozen=True):
    """The place behind a relation for its alias, and for those of its columns."""

    range: int


class Qualifier(Piece, frozen=True):
    """The name of a range, in a whole row or before the path of a document's field. `is_bare`: nothing follows, so a
    column of this name would be found first."""

    range: int
    is_bare: bool = False


class ColumnName(Piece, frozen=True):
    range: int
    column: int | str  # its number, or the name of one that no RENAME reaches
    is_qualified: bool | None = False  # None: SQL allows no qualifier here


class ParameterName(Piece, frozen=True):
    """A parameter of the routine, by its number from 1."""

    number: int


class Label(Piece, frozen=True):
    """The place for AS. `position`: from 1, if it names a column of the view."""

    name: str
    position: int = 0


class OutputName(Piece, frozen=True):
    """A column of the view in its own ORDER BY, GROUP BY or DISTINCT ON."""

    position: int


class Constant(Piece, frozen=True):
    """A quoted constant whose value depended on settings or on the time, or which has labels of an enumeration."""

    literal: Literal


class Conversion(Piece, frozen=True):
    """The start of an argument that is converted for a user's function, or with `parameter`, from 1, its end. A cast is
    printed once the function has overloads, one of which might fit better."""

    function: int
    parameter: int = 0


class Expansion(Piece, frozen=True):
    """The columns that a `*` stood for, or an INSERT without a list."""

    pieces: tuple[str | Piece, ...]


class Resolved(Struct, frozen=True):
    """`fixed`: the names that stand in the text as they are, such as those of USING; a column or range keeps such a
    name, and no other gets it. `is_closed`: all columns keep their names, and none may be added, as for NATURAL JOIN.
    `outputs`: the names of a query's columns."""

    pieces: tuple[str | Piece, ...]
    ranges: tuple[Range, ...] = ()
    fixed: tuple[str, ...] = ()
    is_closed: bool = False
    outputs: tuple[str, ...] = ()
    is_return: bool = False  # it is the body of a routine, but an expression

    def renumbered(self, numbers: Mapping[int, int], relation: int = 0) -> Resolved:
        """Returns a copy for a relation, or else for an owner, whose columns have got other numbers."""

        def moved(piece: str | Piece) -> str | Piece:
            if isinstance(piece, Expansion):
                return replace(piece, pieces=tuple(map(moved, piece.pieces)))
            is_its = isinstance(piece, ColumnName) and self.ranges[piece.range].relation == relation
            if is_its and isinstance(piece, ColumnName) and isinstance(piece.column, int):
                return replace(piece, column=numbers.get(piece.column, -abs(piece.column)))
            return piece

        ranges = [
            replace(one, columns=tuple([(numbers.get(number, -abs(number)), name) for number, name in one.columns]))
            if one.relation == relation
            else one
            for one in self.ranges
        ]
        return replace(self, pieces=tuple(map(moved, self.pieces)), ranges=tuple(ranges))
