"""Names in a query: which relations FROM brings, and which column a name means.

    SELECT x.a, b FROM t AS x JOIN u USING (k)

    Scope  relations: x(a, b, k), u(k, c)    columns: k, a, b, c    outer: the scope a subquery stands in

`columns` are what `*` stands for, in order. A name without a qualifier must be that of one of them, or else of one in
the next outer scope."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec import field as attribute

from phantomdb.frontends.sql.syntax.hints import meant
from phantomdb.query.catalog.objects import Function
from phantomdb.query.errors import AmbiguousAlias, AmbiguousColumn, UndefinedColumn, UndefinedTable
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import references

if TYPE_CHECKING:
    from phantomdb.frontends.sql.binding.clauses import Clause
    from phantomdb.query.values import Composite

NamedColumns = list[tuple[str, plan.Expression]]


class Relation(Struct):
    """An item of FROM. `table`: the catalog's table behind it, None for all else."""

    alias: str
    columns: NamedColumns  # USING with FULL JOIN makes a coalesce() of a column
    schema: str = ""
    table: int | None = None
    sources: dict[int, int] = attribute(default_factory=dict)  # number of the plan's column -> stored column
    is_value: bool = False  # of a function: its name means the one column as well
    document: plan.Column | None = None  # of a collection: the column that has the fields
    field: Callable[[tuple[str, ...]], plan.Expression] | None = None  # ... and what a path of them means
    system: NamedColumns = attribute(default_factory=list)  # ctid and the like: found by their names alone
    presence: list[plan.Expression] = attribute(default_factory=list)  # all NULL where an outer join lacks the row
    view: int | None = None  # whose rows it has
    origin: object = None  # the fields of the RangeVar or FuncCall that names it in the catalog


class Scope:
    """`columns`: None for those of all relations, one relation after the other."""

    __slots__ = ("_by_name", "_columns", "clause", "has_grouping_sets", "outer", "relations")

    def __init__(
        self, relations: Iterable[Relation] = (), outer: Scope | None = None, columns: NamedColumns | None = None
    ) -> None:
        self.relations, self.outer, self._columns = list(relations), outer, columns
        self.clause: Clause | None = None  # that contains the subquery being bound
        self.has_grouping_sets = False
        self._by_name: dict[str, list[plan.Expression]] | None = None

    @property
    def columns(self) -> NamedColumns:
        if self._columns is None:
            return [column for relation in self.relations for column in relation.columns]
        return self._columns

    def numbers(self) -> set[int]:
        """Returns the numbers of all the plan's columns in the relations."""
        numbers = {relation.document.id for relation in self.relations if relation.document is not None}
        for relation in self.relations:
            for _, value in (*relation.columns, *relation.system):
                if isinstance(value, plan.Column):
                    numbers.add(value.id)
                else:
                    numbers |= references(value)
            numbers.update(value.id for value in relation.presence if isinstance(value, plan.Column))
        return numbers

    def relation(self, alias: str, schema: str = "", position: int | None = None) -> Relation | None:
        """Returns the relation of that name, in this scope or an outer one."""
        scope: Scope | None = self
        while scope is not None:
            named = None
            for relation in scope.relations:
                if relation.alias == alias and (not schema or schema == relation.schema):
                    if named is not None:
                        raise AmbiguousAlias(f'table reference "{alias}" is ambiguous', position=position, table=alias)
                    named = relation
            if named is not None:
                return named
            scope = scope.outer
        return None

    def resolve(self, parts: list[str], position: int | None = None) -> plan.Expression | Relation:
        """Returns what `name`, `table.name`, `schema.table.name` or, in a collection, a path of fields means."""
        name = parts[-1]
        try:
            if len(parts) == 1:
                return self.find(name, position)
            if len(parts) <= 3:
                return self.qualified(name, parts[-2], parts[0] if len(parts) == 3 else "", position)
            raise UndefinedColumn(f"there is no column {'.'.join(parts)}", position=position, column=name)
        except (UndefinedColumn, UndefinedTable):
            if (value := self._field(parts)) is None:
                raise
            return value

    def _field(self, parts: list[str]) -> plan.Expression | None:
        """Returns a field of the collection that the first part names, or else of the only one there is."""
        scope: Scope | None = self
        while scope is not None:
            collections = [relation for relation in scope.relations if relation.field is not None]
            named = [relation for relation in collections if relation.alias == parts[0]] if len(parts) > 1 else []
            if (named or len(collections) == 1) and (field := (named or collections)[0].field) is not None:
                return field(tuple(parts[1:] if named else parts))
            scope = scope.outer
        return None

    def has(self, parts: Sequence[str]) -> bool:
        """Returns whether a name means a column or a whole row here. Fields that a collection is not known to have do
        not count, unless its name comes first."""
        if len(parts) > 1:
            relation = self.relation(parts[-2], parts[0] if len(parts) == 3 else "")
            return relation is not None and (relation.field is not None or parts[-1] in dict(relation.columns))
        scope: Scope | None = self
        while scope is not None and not scope.named(parts[0]):
            scope = scope.outer
        return scope is not None or self.relation(parts[0]) is not None

    def whole_row(self, name: str) -> Relation | None:
        """Returns the relation of that name, unless it is the name of a column."""
        scope: Scope | None = self
        while scope is not None:
            if scope.named(name):
                return None
            scope = scope.outer
        relation = self.relation(name)
        return None if relation is None or relation.is_value else relation

    def find(self, name: str, position: int | None = None) -> plan.Expression | Relation:
        """Returns the column `name`; or the relation, if a relation has that name (a whole row)."""
        scope: Scope | None = self
        while scope is not None:
            columns = scope.named(name)
            if len(columns) > 1:
                raise AmbiguousColumn(f'column reference "{name}" is ambiguous', position=position, column=name)
            if columns:
                return columns[0]
            scope = scope.outer
        if (relation := self.relation(name)) is not None:
            return relation.columns[0][1] if relation.is_value else relation
        scope = self
        while scope is not None:
            system = [
                column for relation in scope.relations for own_name, column in relation.system if own_name == name
            ]
            if len(system) > 1:
                raise AmbiguousColumn(f'column reference "{name}" is ambiguous', position=position, column=name)
            if system:
                return system[0]
            scope = scope.outer
        raise UndefinedColumn(
            f'column "{name}" does not exist{_hint(name, self.relations)}', position=position, column=name
        )

    def named(self, name: str) -> list[plan.Expression]:
        """Returns the columns of this scope with a name."""
        if self._by_name is None:
            self._by_name = {}
            for own_name, column in self.columns:
                self._by_name.setdefault(own_name, []).append(column)
        return self._by_name.get(name, [])

    def qualified(self, name: str, qualifier: str, schema: str = "", position: int | None = None) -> plan.Expression:
        """Returns the column `qualifier.name`."""
        relation = self.relation(qualifier, schema, position)
        if relation is None:
            raise UndefinedTable(
                f'missing FROM-clause entry for table "{qualifier}"', position=position, table=qualifier
            )
        columns = [column for own_name, column in relation.columns if own_name == name] or [
            column for own_name, column in relation.system if own_name == name
        ]
        if len(columns) > 1:
            raise AmbiguousColumn(f'column reference "{name}" is ambiguous', position=position, column=name)
        if not columns:
            hint = _hint(name, [relation])
            raise UndefinedColumn(f"column {qualifier}.{name} does not exist{hint}", position=position, column=name)
        return columns[0]


def _hint(name: str, relations: Sequence[Relation]) -> str:
    """Returns the advice that ends the message about a missing column."""
    if name == "xmin":
        return "; rows have no transaction id: for optimistic locking, count a version in a column"
    return meant(name, (column for relation in relations for column, _ in relation.columns))


class Variables(ABC):
    """The parameters and variables of the routine whose statement is bound. `conflict`: what a name means that is also
    a column: "column", "variable", or an "error"."""

    conflict = "column"
    routine: Function | None = None  # None: DO

    @abstractmethod
    def find(self, names: Sequence[str]) -> Callable[[], plan.Expression] | None:
        """Returns what binds the variable with these names, or None if there is none."""

    @abstractmethod
    def numbered(self, number: int) -> plan.Expression:
        """Binds $1, by the number that the parser has given it. May raise UndefinedParameter."""

    def table(self, name: str) -> tuple[bool, Composite] | None:
        """Returns (whether it has the new rows, its columns) of the transition table of that name, if there is one."""
        return None

    def values(self) -> Sequence[object]:
        """Returns the values of the parameters that stand for variables in the plan."""
        return ()

    def resolve(self, scope: Scope, names: Sequence[str]) -> plan.Expression | None:
        """Returns the variable that a name means, or None if it is left to the scope. May raise AmbiguousColumn."""
        bind = self.find(names)
        if bind is None or self.conflict == "variable" or not scope.has(names):
            return bind and bind()
        if self.conflict == "error":
            raise AmbiguousColumn(
                f'column reference "{".".join(names)}" is ambiguous',
                column=names[-1],
                detail="It could refer to either a PL/pgSQL variable or a table column.",
            )
        return None
