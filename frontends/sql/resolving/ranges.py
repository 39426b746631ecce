"""Resolves the relations of a definition, its columns and each `*`."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.scope import Relation, Scope
from phantomdb.frontends.sql.resolving.edits import Edits
from phantomdb.frontends.sql.resolving.meanings import Meanings
from phantomdb.frontends.sql.resolving.printer import columns_of, path_of
from phantomdb.frontends.sql.syntax.parse import names_of, path_in
from phantomdb.query.catalog import resolved as r
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import OLD, Function
from phantomdb.query.functions.text.quoting import quote_ident
from phantomdb.query.plans import plan

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def separated(items: Iterable[Sequence[str | r.Piece]]) -> tuple[str | r.Piece, ...]:
    return tuple([piece for item in items for piece in (", ", *item)][1:])


class Ranges:
    """The ranges of one definition. `own`: the relations by which an expression sees the row of its table."""

    def __init__(self, catalog: Catalog, meanings: Meanings, own: Sequence[Relation]) -> None:
        self.catalog, self.meanings, self._own = catalog, meanings, own
        self.found: list[r.Range] = []
        self.fixed: set[str] = set()
        self.is_closed = False
        self._indexes: dict[tuple[int, str], int] = {}

    def _added(self, key: tuple[int, str], new: r.Range) -> int:
        if key not in self._indexes:
            self._indexes[key] = len(self.found)
            self.found.append(new)
        return self._indexes[key]

    def other(self, name: str, relation: int = 0) -> int:
        """Returns the index of a range whose name always stays."""
        columns = tuple(columns_of(self.catalog, self.catalog.get(relation)).items())
        return self._added((relation, name), r.Range(name, relation, columns, has_alias=True))

    def add_relation(self, edits: Edits, node: pg.RangeVar, kind: str) -> tuple[int, int] | None:
        """Resolves the name and the alias of a relation of the catalog. Returns its range, and its last token."""
        alias = node.get("alias", {})
        name, aliases = alias.get("aliasname", node["relname"]), tuple(names_of(alias.get("colnames", [])))
        if (item := self.meanings.objects.get(node)) is None:
            self.other(name)
            return None
        columns = tuple(columns_of(self.catalog, item).items())
        index = self._added((id(node), name), r.Range(name, item.id, columns, kind, bool(alias), aliases))
        first, last = edits.name(edits.at(node["location"]), len(path_in(node)))
        if is_only := not node.get("inh") and "ONLY" in (edits.word(first - 1), edits.word(first - 2)):
            first, last = (first - 2, last + 1) if edits.word(first - 1) == "(" else (first - 1, last)
        last += edits.word(last + 1) == "*"
        path = path_of(self.catalog, item)
        edits.replace(first, last, r.RelationName(edits.written(first, last), item.id, path, index, is_only))
        end = edits.name(last + 1 + (edits.word(last + 1) == "AS"))[1] if alias else last
        end = edits.closing(end) if aliases else end
        has_gap = node["location"] not in edits.statement.as_of  # which stands between the name and the alias
        if alias or has_gap:
            edits.replace(last + 1, end, r.Alias(edits.written(last + 1, end, has_gap=has_gap), index), has_gap=has_gap)
        else:
            edits.before(last + 1, r.Alias("", index))
        return index, end

    def index_of(self, relation: Relation) -> int:
        if any(relation is own for own in self._own):
            new = r.Range(relation.alias, kind="owner", has_alias=len(self._own) > 1)  # NEW and OLD
            return self._added((id(relation), ""), new)
        if (index := self._indexes.get((id(relation.origin), relation.alias))) is not None:
            return index
        item = self.meanings.objects.get(relation.origin)  # of EXCLUDED, or a function
        if isinstance(item, Function):
            item = item.result.composite
        is_same = item is not None and [*columns_of(self.catalog, self.catalog.get(item.id)).values()] == [
            name for name, _ in relation.columns
        ]
        return self.other(relation.alias, item.id if item is not None and is_same else 0)

    def unqualified(self, index: int, name: str, written: str = "") -> r.ColumnName:
        """Returns a column of the target of a change, or a field of a composite value."""
        number = next((number for number, own in self.found[index].columns if own == name), name)
        return r.ColumnName(written, index, number, None)

    def column(self, scope: Scope, relation: Relation | None, name: str) -> r.ColumnName | None:
        """Returns a column of a relation. None: no qualifier is sure to reach it, so its name must stay."""
        if relation is None or not relation.alias or self._is_hidden(scope, relation):
            self.fixed.add(name)
            return None
        index = self.index_of(relation)
        one, names = self.found[index], [own for own, _ in relation.columns]
        if name not in names or relation.document is not None:
            return r.ColumnName("", index, name)
        value = relation.columns[place := names.index(name)][1]
        if one.kind == "owner" and isinstance(value, plan.Column):
            number = relation.sources.get(value.id, value.id % OLD)
            self.found[index] = replace(one, columns=tuple(sorted({*one.columns, (number, name)})))
            return r.ColumnName("", index, number)
        return r.ColumnName("", index, one.columns[place][0] if one.columns else name)

    def _is_hidden(self, scope: Scope, relation: Relation) -> bool:
        """Whether a nearer relation has its name, and the printer cannot give it another."""
        if (id(relation.origin), relation.alias) in self._indexes:
            return False
        nearest = next(one for level in _levels(scope) for one in level.relations if one.alias == relation.alias)
        return nearest is not relation and not any(relation is own for own in self._own)

    def add_column(self, edits: Edits, node: pg.ColumnRef, scope: Scope) -> None:
        """Resolves a column, a whole row, or a field of a document."""
        path, first = names_of(node["fields"]), edits.at(node["location"])
        is_star = "A_Star" in node["fields"][-1]
        if len(path) > 1:
            relation = scope.relation(path[-2], "".join(path[-3:-2]))
        else:
            level = next((level for level in _levels(scope) if level.named(path[0])), None)
            relation = None if level is None else _relation_with(level, path[0], level.named(path[0])[0])
        if relation is None or is_star or (relation.document is not None and len(path) > 1):
            count = 1 if relation is None else len(path) - 1
            relation = relation or (scope.relation(path[0]) if len(path) > 1 else scope.whole_row(path[0]))
            if relation is None:
                self.fixed.add(path[0])
            else:
                span = edits.name(first, count)
                edits.replace(*span, r.Qualifier(edits.written(*span), self.index_of(relation), len(path) == 1))
        elif (column := self.column(scope, relation, path[-1])) is not None:
            span = edits.name(first, len(path))
            edits.replace(*span, replace(column, written=edits.written(*span), is_qualified=len(path) > 1))

    def expanded(self, node: pg.ColumnRef, scope: Scope) -> list[tuple[str, str | r.Piece]] | None:
        """Returns the names and the columns that a `*` stands for, or None if names cannot tell them apart."""
        path = names_of(node["fields"][:-1])
        named = scope.relation(path[-1], "".join(path[-2:-1])) if path else None
        if path and named is None:  # a parameter
            return None
        found: list[tuple[str, str | r.Piece]] = []
        for name, value in (named or scope).columns:
            relation = named or _relation_with(scope, name, value)
            column = self.column(scope, relation, name)
            among = scope if relation is None or column is None else relation
            if sum(own == name for own, _ in among.columns) > 1:
                found = []
                break
            found.append((name, quote_ident(name) if column is None else replace(column, is_qualified=True)))
        self.is_closed |= not found
        return found or None


def _levels(scope: Scope | None) -> Iterable[Scope]:
    while scope is not None:
        yield scope
        scope = scope.outer


def _relation_with(scope: Scope, name: str, value: plan.Expression) -> Relation | None:
    """Returns None for a column that a FULL JOIN has merged."""
    return next((one for one in scope.relations if any(it is value and own == name for own, it in one.columns)), None)
