"""Prints a resolved definition with today's names, as PostgreSQL's ruleutils.c does.

While its relations have the names and columns that they had, a column is printed as it was written. Afterwards a short
name might find another column, so each range gets a name of its own, and each column that of its range:

    SELECT a FROM t, u      after RENAME a TO b      SELECT t.b AS a FROM t, u
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from enum import Enum, auto
from itertools import chain, count

from msgspec.structs import replace

from phantomdb.query import context
from phantomdb.query.catalog import resolved as r
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.extensions import schemas_of_extensions
from phantomdb.query.catalog.names import MAX_NAME_BYTES
from phantomdb.query.catalog.objects import (
    Function,
    Operator,
    SchemaObject,
    SearchConfiguration,
    Table,
    View,
)
from phantomdb.query.functions.text.quoting import quote_ident, quote_literal
from phantomdb.query.types.index import RESERVED
from phantomdb.query.values import Composite


class Style(Enum):
    SHOWN = auto()  # for the search path of the statement
    QUALIFIED = auto()  # for binding again, with an empty search path
    # The user's own words wherever they still hold, for the field `text`. Earlier releases read only that, and expect
    # the columns of other tables to have the names that they have in the plan.
    WRITTEN = auto()


def printed(catalog: Catalog, owner: SchemaObject | None, resolved: r.Resolved, style: Style) -> str:
    """Returns the text of a definition. `owner`: the object that has it; None while that is being created."""
    return _Printer(catalog, owner, resolved, style).whole()


def body_text(catalog: Catalog, function: Function) -> str:
    """Returns the statements by which a resolved body runs."""
    assert function.resolved is not None
    return "SELECT " * function.resolved.is_return + printed(catalog, function, function.resolved, Style.QUALIFIED)


def shown_body(catalog: Catalog, function: Function) -> str | None:
    """Returns BEGIN ATOMIC ... END or RETURN ..., or None for a body in quotes."""
    if function.resolved is None:
        return None
    text = printed(catalog, function, function.resolved, Style.SHOWN)
    return f"RETURN {text}" if function.resolved.is_return else "BEGIN ATOMIC\n" + (text and f" {text};\n") + "END"


def columns_of(catalog: Catalog, item: object) -> dict[int, str]:
    """Returns the names of columns by their numbers: ids in a table or partition, and otherwise positions from 1."""
    if isinstance(item, View) and item.partition is not None:
        item = catalog.get(item.partition.root)
    if isinstance(item, Table):
        return {} if item.is_flexible else {column.id: column.name for column in item.columns}
    names = item.column_names if isinstance(item, View) else item.names if isinstance(item, Composite) else ()
    return dict(enumerate(names, 1))


def path_of(catalog: Catalog, item: SchemaObject) -> tuple[str, str]:
    return catalog.schema_by_id(item.schema).name, item.name


def _unused(name: str, taken: Container[str]) -> str:
    stem = name.encode()[: MAX_NAME_BYTES - 6].decode(errors="ignore")
    return next(one for one in chain([name], (f"{stem}_{number}" for number in count(1))) if one not in taken)


def _listed(names: Iterable[str]) -> str:
    return ", ".join(map(quote_ident, names))


def _run_together(left: str, right: str) -> bool:
    """Whether two characters would be parts of one token, as when the `*` of `SELECT*FROM` is replaced."""
    return left == right == '"' or all(one.isalnum() or one in "_$" or not one.isascii() for one in (left, right))


class _Printer:
    def __init__(self, catalog: Catalog, owner: SchemaObject | None, resolved: r.Resolved, style: Style) -> None:
        self.catalog, self.owner, self.resolved, self.style = catalog, owner, resolved, style
        self.ranges, self.fixed, self.is_written = resolved.ranges, frozenset(resolved.fixed), style is Style.WRITTEN
        self.outputs = resolved.outputs
        if isinstance(owner, View) and style is Style.SHOWN and resolved.outputs:
            self.outputs = tuple(columns_of(catalog, catalog.get(owner.id)).values())  # also of a materialized one
        items = [owner if one.kind == "owner" else catalog.get(one.relation) for one in self.ranges]
        pairs = list(zip(self.ranges, items, strict=True))
        self.today = [dict(one.columns) if item is None else columns_of(catalog, item) for one, item in pairs]
        self.names = [one.name if one.has_alias or item is None else item.name for one, item in pairs]
        self.columns = list(map(self._column_names, self.ranges, self.today))
        self.is_renamed = any(map(self._is_renamed, resolved.pieces))
        self._has_labels = False  # for the columns of the view
        self.qualifies = self._may_mislead()
        if self.qualifies:
            self._make_names_unique()

    # ---------------------------------------------------------------- the names of ranges and columns

    def _is_renamed(self, piece: str | r.Piece) -> bool:
        if isinstance(piece, r.ParameterName):
            return "." in piece.written
        if isinstance(piece, r.ObjectName) and (item := self.catalog.get(piece.object)) is not None:
            return item.name != piece.path[1]
        return False

    def _may_mislead(self) -> bool:
        """Whether the names of columns, as they were written, may mean other columns now."""
        if all(one.kind == "owner" for one in self.ranges):
            return False
        for one, name, today in zip(self.ranges, self.names, self.today, strict=True):
            is_same = today.items() >= set(one.columns) if one.kind == "owner" else tuple(today.items()) == one.columns
            if name != one.name or not is_same:
                return True
        named = {(one.name, one.relation, one.has_alias) for one in self.ranges if one.kind != "other"}
        are_homonyms = len(named) > len({name for name, _, _ in named})  # which only their schemas may tell apart
        return not self.is_written and (are_homonyms or self.outputs != self.resolved.outputs)

    def _make_names_unique(self) -> None:
        free = [
            index
            for index, one in enumerate(self.ranges)
            if one.kind in ("from", "target") and one.name not in self.fixed
        ]
        taken = set(self.fixed)
        for index in set(range(len(self.ranges))).difference(free):
            if self.ranges[index].kind != "owner":
                self.names[index] = self.ranges[index].name
            taken.add(self.names[index])
        for index in free:
            self.names[index] = _unused(self.names[index], taken)
            taken.add(self.names[index])

    def _column_names(self, one: r.Range, today: dict[int, str]) -> dict[int, str]:
        """Returns the names that the columns have in the text. Only an item of FROM can give them other ones."""
        if one.kind != "from":
            return today
        keeps_all = self.resolved.is_closed or self.is_written
        kept = {number: name for number, name in one.columns if keeps_all or name in self.fixed}
        kept.update(zip(dict(one.columns), one.column_aliases, strict=False))
        names, taken = {}, {*self.fixed, *kept.values()}
        for number, name in today.items():
            names[number] = kept.get(number) or _unused(name, taken)
            taken.add(names[number])
        return names

    def _needs_projection(self, index: int) -> bool:
        """Whether a subquery must hide that a relation has more columns by now, or has them in another order."""
        one = self.ranges[index]
        left = [number for number, _ in one.columns if number in self.today[index]]
        return self.resolved.is_closed and one.kind == "from" and left != list(self.today[index])

    # ---------------------------------------------------------------- pieces

    def whole(self) -> str:
        text = self._joined(self.resolved.pieces)
        if self._has_labels or not self.resolved.outputs or self.outputs == self.resolved.outputs:
            return text
        return f"SELECT {_listed(self.outputs)} FROM ({text}) AS query({_listed(self.outputs)})"

    def _joined(self, pieces: Sequence[str | r.Piece]) -> str:
        texts: list[str] = []
        for before, piece in zip(("", *pieces), pieces, strict=False):
            if text := piece if isinstance(piece, str) else self._text(piece, before):
                texts += [" ", text] if texts and _run_together(texts[-1][-1], text[0]) else [text]
        return "".join(texts)

    def _text(self, piece: r.Piece, before: str | r.Piece) -> str:
        match piece:
            case r.ColumnName():
                return self._column(piece)
            case r.Label():
                return self._label(piece, before)
            case r.RelationName():
                return self._relation(piece)
            case r.ObjectName():
                return self._object(piece)
            case r.Alias():
                return self._alias(piece)
            case r.BuiltIn() if not self.is_written:
                return self._built_in(piece)
            case r.Qualifier(is_bare=True) if self._may_be_column(piece.range):
                return f"COALESCE({self._qualifier(piece.range)}.*)"  # a list would expand a plain `*`
            case r.Qualifier():
                return self._qualifier(piece.range)
            case r.ImpliedOperator() if self.style is Style.SHOWN and not self._is_reached(self._home(piece.extension)):
                context.warn(
                    f"PostgreSQL will read a comparison of {piece.extension} in this definition as one of text, which "
                    "heeds case; after a restore there, create the definition again, or write it with =, < and the like"
                )
            case r.ParameterName() if self.qualifies or "." in piece.written:  # after the name of the routine
                return f"${piece.number}"
            case r.OutputName() if self.outputs != self.resolved.outputs:
                return str(piece.position)
            case r.Constant(literal=literal) if not self.is_written or literal.type.innermost.enumeration:
                from phantomdb.query.values.casts import to_text  # it loads the code of every type

                return quote_literal(to_text(literal.value, literal.type))
            case r.Conversion() if not self.is_written:
                return self._conversion(piece)
            case r.Expansion() if not self.is_written or self.qualifies:
                return self._joined(piece.pieces)
        return piece.written

    def _qualifier(self, index: int) -> str:
        one, name = self.ranges[index], self.names[index]
        is_hidden = self.qualifies and one.kind == "owner" and not one.has_alias and self.names.count(name) > 1
        path = path_of(self.catalog, self.owner) if is_hidden and self.owner is not None else (name,)
        return ".".join(map(quote_ident, path))

    def _may_be_column(self, index: int) -> bool:
        """Whether a column may have the name of a range by now. A new name may be that of any subquery's output."""
        name = self.names[index]
        return name != self.ranges[index].name or any(name in names.values() for names in self.columns)

    def _name(self, piece: r.ColumnName) -> str:
        if isinstance(piece.column, str):
            return piece.column
        return self.columns[piece.range].get(piece.column) or dict(self.ranges[piece.range].columns)[piece.column]

    def _column(self, piece: r.ColumnName) -> str:
        one, name = self.ranges[piece.range], self._name(piece)
        is_same = self.names[piece.range] == one.name and (piece.column == name or (piece.column, name) in one.columns)
        if self.is_written and is_same and not self.qualifies:
            return piece.written
        if piece.is_qualified or (self.qualifies and piece.is_qualified is not None):
            return f"{self._qualifier(piece.range)}.{quote_ident(name)}"
        return quote_ident(name)

    def _label(self, piece: r.Label, before: str | r.Piece) -> str:
        self._has_labels |= bool(piece.position)
        name = self.outputs[piece.position - 1] if 0 < piece.position <= len(self.outputs) else piece.name
        if piece.written or piece.name == "?column?":
            is_right = name == piece.name
        elif isinstance(before, r.ColumnName):
            is_right = name == piece.name == self._name(before)
        else:  # the name may come from any column, function, type or parameter in the item
            is_right = name == piece.name and not (self.qualifies or self.is_renamed)
        return piece.written if is_right else f" AS {quote_ident(name)}"

    def _relation(self, piece: r.RelationName) -> str:
        name = self._object(piece)
        text = f"ONLY {name}" if piece.is_only and name != piece.written else name
        if not self._needs_projection(piece.range):
            return text
        today, names = self.today[piece.range], self.columns[piece.range]
        left = [number for number, _ in self.ranges[piece.range].columns if number in today]
        listed = ", ".join(f"{quote_ident(today[number])} AS {quote_ident(names[number])}" for number in left)
        return f"(SELECT {listed} FROM {text})"

    def _alias(self, piece: r.Alias) -> str:
        one, name, columns = self.ranges[piece.range], self.names[piece.range], self.columns[piece.range]
        if not self.qualifies:
            return piece.written
        alias = f" {'AS ' * (one.kind == 'target')}{quote_ident(name)}"
        if self._needs_projection(piece.range):
            return alias
        if columns != self.today[piece.range]:
            return f"{alias}({_listed(columns.values())})"
        if one.column_aliases and not columns:
            return f"{alias}({_listed(one.column_aliases)})"
        item = self.catalog.get(one.relation)
        return "" if item is not None and item.name == name else alias

    # ---------------------------------------------------------------- names with schemas

    def _object(self, piece: r.ObjectName) -> str:
        item = self.catalog.get(piece.object)
        if not isinstance(item, SchemaObject):  # an earlier release has dropped it
            return piece.written
        schema, name = path = path_of(self.catalog, item)
        if isinstance(piece, r.ObjectConstant) and piece.index:
            return quote_literal(f"{quote_ident(schema)}.{quote_ident(piece.index)}")
        if isinstance(item, Operator):
            return f"OPERATOR({quote_ident(schema)}.{name})"
        text = quote_ident(name) if self._is_visible(item, piece) else ".".join(map(quote_ident, path))
        if isinstance(piece, r.ObjectConstant):
            return quote_literal(text + piece.suffix)
        return piece.written if self.is_written and path == piece.path else text

    def _is_visible(self, item: SchemaObject, piece: r.ObjectName) -> bool:
        """Whether the name alone is sure to find the object."""
        if self.style is not Style.SHOWN or item.name in self.fixed or item.name.startswith("pg_"):
            return False
        from phantomdb.frontends.sql.system import lookup

        if isinstance(item, SearchConfiguration):  # a built-in one may hide it
            return False
        if isinstance(item, Function):
            return lookup.is_found_by_name(self.catalog, item)
        may_be_type = not isinstance(piece, r.RelationName)
        return lookup.is_visible(self.catalog, item.schema, item.name) and not (may_be_type and item.name in RESERVED)

    def _home(self, extension: str) -> str:
        assert self.owner is not None
        homes = schemas_of_extensions(self.catalog, self.catalog.schema_by_id(self.owner.schema).database)
        return homes.get(extension, "pg_catalog")

    def _is_reached(self, schema: str) -> bool:
        return schema == "pg_catalog" or (self.style is Style.SHOWN and schema in context.current().search_path)

    def _built_in(self, piece: r.BuiltIn) -> str:
        from phantomdb.frontends.sql.system import lookup

        home, name = self._home(piece.extension), piece.qualified[-1].strip('"')
        if self._is_reached(home) and not (
            self.style is Style.SHOWN and lookup.schemas_with_function(self.catalog, name)
        ):
            return piece.plain
        return f"{quote_ident(home)}.".join(piece.qualified)

    def _conversion(self, piece: r.Conversion) -> str:
        function = self.catalog.get(piece.function)
        if not isinstance(function, Function) or len(self.catalog.functions(function.schema, function.name)) < 2:
            return ""
        if not piece.parameter:
            return "("
        from phantomdb.frontends.sql.system import lookup

        now = context.current()
        with context.use(now if self.style is Style.SHOWN else replace(now, search_path=())):
            return f")::{lookup.type_text(self.catalog, function.parameters[piece.parameter - 1].type, is_sized=False)}"
