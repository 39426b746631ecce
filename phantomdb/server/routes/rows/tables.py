"""The rows of a table or a view, by SQL statements with the caller's rights.

A cell enters a statement as a literal without a type. So an assignment converts it by the type that the column has
now, and refuses what a cast would cut.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple, TypeVar

from phantomdb.frontends.sql.system.written import index_part
from phantomdb.query.catalog.objects import Column, Table, View
from phantomdb.query.errors import (
    QueryError,
    ReadOnlyTransaction,
    SyntaxFailure,
    UndefinedColumn,
    UndefinedObject,
)
from phantomdb.query.functions.text.quoting import quote_ident, quote_literal
from phantomdb.query.indexes.searchable import BM25, Searchable
from phantomdb.query.loading.names import Name
from phantomdb.query.plans.facts import EFFECTS, MODIFIES, runs_text, traits_of
from phantomdb.query.values import Type
from phantomdb.query.values.casts import reader, to_text
from phantomdb.server.failures import Invalid
from phantomdb.server.routes.rows.messages import (
    Cell,
    Frequent,
    Grid,
    GridColumn,
    GridRow,
    IndexSearch,
    Insert,
    Read,
    Selection,
    key_of,
    values_in,
    version_of,
)
from phantomdb.server.routes.streams import Pieces, write_rows

if TYPE_CHECKING:
    from phantomdb.query.result import RowStream
    from phantomdb.query.sessions.session import Session

T = TypeVar("T")
Page = Callable[[Iterator[GridRow]], tuple[list[GridRow], bool]]  # takes rows for one; also says whether more follow


class _Ranking(NamedTuple):
    """The SQL of a search: the `test` of rows, their `order`, and a `value` to show in the column `name`."""

    test: str
    order: str
    value: str
    name: str


def _literal(cell: Cell) -> str:
    return "NULL" if cell is None else quote_literal(cell)


def _equal(pairs: Iterable[tuple[str, str]]) -> str:
    return " AND ".join(f"{quote_ident(name)} = {quote_literal(cell)}" for name, cell in pairs)


def _cells(row: Sequence[object], types: Sequence[Type]) -> list[Cell]:
    return [None if value is None else to_text(value, type_) for value, type_ in zip(row, types, strict=True)]


class TableRows:
    """Has the columns that the caller may read, those of the key first."""

    def __init__(self, session: Session, name: Name, relation: Table | View) -> None:
        self._session, self._name, self._relation = session, name, relation
        self._sql, self._rights = session.frontend("sql"), session.identity.rights
        if isinstance(relation, View):
            pairs = zip(relation.column_names, relation.column_types, strict=True)
            columns, key = [Column(number, *pair) for number, pair in enumerate(pairs, 1)], []
        else:
            columns = list(relation.columns)
            key = [] if relation.has_hidden_key else list(map(relation.column_by_id, relation.primary_key))
        readable = [column for column in columns if self._rights.may("select", relation, column.id)]
        self._has_key = bool(key)
        self._key = key if all(column in readable for column in key) else []
        self._in_order = readable
        self._columns = [*self._key, *(column for column in readable if column not in self._key)]
        self._listed = ", ".join(quote_ident(column.name) for column in self._columns)

    def _read_only(self, column: Column) -> str:
        if isinstance(self._relation, View) or self._relation.materialized is not None:
            return "This is a view. Change the rows of its tables."
        if not self._has_key:
            return "This table has no key by which to name a row. Add one under Structure."
        if not self._key:
            return "Your role may not read the key of this table."
        if column.generated is not None:
            return f"This column is computed: {column.generated.text}"
        if column.identity == "always":
            return "The database numbers this column."
        return "" if self._rights.may("update", self._relation, column.id) else "Your role may not change this column."

    def _grid(self, rows: RowStream, page: Page) -> Grid:
        def converted() -> Iterator[GridRow]:
            names = [column.name for column in self._columns]
            while batch := rows.fetchmany(1):
                cells = _cells(batch[0], rows.types)
                key = key_of(dict(zip(names[: len(self._key)], cells, strict=False))) if self._key else None
                yield GridRow(key, version_of([names, cells[: len(names)]]), cells)

        columns = [
            GridColumn(column.name, str(column.type), column in self._key, column.is_nullable, self._read_only(column))
            for column in self._columns
        ]
        return Grid(columns, *page(converted()))

    def _run(self, text: str, use: Callable[[RowStream], T]) -> T:
        try:
            result: T = self._sql.run_with(text, (), use)
        except QueryError as error:
            error.position = None  # the client has not written this text
            raise
        return result

    # ---------------------------------------------------------------- reading

    def read(self, read: Read, page: Page) -> Grid:
        ranking = self._ranking(read.search)
        listed = self._listed + (f", round(({ranking.value})::numeric, 4)" if ranking else "")
        text = f"{self._select(listed, read, ranking)} LIMIT {read.limit + 1} OFFSET {read.offset}"
        grid = self._run(text, lambda rows: self._grid(rows, page))
        if ranking is not None:
            grid.columns.append(GridColumn(ranking.name, "numeric", read_only="The search computes it.", computed=True))
        return grid

    def write(self, read: Read, file: Pieces, media_type: str) -> None:
        listed = ", ".join(quote_ident(column.name) for column in self._in_order if column.name not in read.hidden)
        text = self._select(listed, read, self._ranking(read.search))
        self._run(text, lambda rows: write_rows(rows, file, media_type))

    def frequent(self, asked: Frequent) -> list[tuple[Cell, int]]:
        where = self._where(asked, self._ranking(asked.search))
        return self._run(
            f"SELECT {quote_ident(asked.column)}, count(*) FROM {self._name} {where}"
            f" GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT {asked.limit}",
            lambda rows: [(_cells(row, rows.types)[0], row[1]) for row in rows.fetchmany(asked.limit)],
        )

    def _select(self, listed: str, read: Read, ranking: _Ranking | None) -> str:
        """The order is total, since otherwise each page may break ties in its own way. A view that is not sorted keeps
        its own order."""
        order = [] if ranking is None else [ranking.order]
        if read.sort is not None:
            order = [quote_ident(read.sort) + " DESC" * read.descending]
        if isinstance(self._relation, Table) and not self._has_key:
            order.append("ctid")
        elif isinstance(self._relation, Table) or order:
            order += [quote_ident(column.name) for column in self._key or self._columns if column.name != read.sort]
        ordered = f"ORDER BY {', '.join(order)}" if order else ""
        return f"SELECT {listed or '*'} FROM {self._name} {self._where(read, ranking)} {ordered}"

    def _where(self, selection: Selection, ranking: _Ranking | None) -> str:
        tests = [] if ranking is None else [ranking.test]
        if selection.filter:
            self._require_condition(selection.filter)
            tests.append(f"({selection.filter}\n)")  # a comment ends with its line
        return f"WHERE {' AND '.join(tests)}" if tests else ""

    def _require_condition(self, text: str) -> None:
        """A condition may come from a link. If it parses without the parenthesis that is put around it, it cannot close
        that. A transaction that only reads would still let it end other sessions, say."""
        from phantomdb.frontends.sql.syntax.parse import split

        statement, *others = split(f"SELECT FROM {self._name} WHERE {text}")
        if others:
            raise SyntaxFailure("a condition may have a semicolon only inside of quotes")
        tree = self._sql.bind(statement).statement.plan
        if traits_of((tree,)) & (EFFECTS | MODIFIES) or runs_text(tree):
            raise ReadOnlyTransaction("a condition may only read; a function in it must be STABLE or IMMUTABLE")

    def _ranking(self, search: IndexSearch | None) -> _Ranking | None:
        if search is None:
            return None
        if isinstance(table := self._relation, Table):
            for item in Searchable.all_of(table):
                name = ", ".join(table.column_by_id(number).name for number in item.columns)
                if name == search.name and item.is_text == (search.near is None):
                    expression = index_part(self._session.catalog, table, item.part)
                    return (self._by_words if item.is_text else self._near)(item, expression, search)
        raise UndefinedObject(f"there is no index to search {search.name} with")

    @staticmethod
    def _by_words(item: Searchable, expression: str, search: IndexSearch) -> _Ranking:
        text = f"CAST({quote_literal(search.words or '')} AS text)"
        language = f"{quote_literal(item.configuration)}, " if item.configuration else ""
        query = f"websearch_to_tsquery({language}{text})"
        if item.ranking == BM25:
            vector, order = f"to_tsvector({language}{expression})", f"{expression} <@> {text}"
        else:
            vector, order = expression, f"-ts_rank({expression}, querytree({query})::tsquery)"  # without negated words
        return _Ranking(f"{vector} @@ {query}", order, f"0 - ({order})", "(score)")

    def _near(self, item: Searchable, expression: str, search: IndexSearch) -> _Ranking:
        names, cells = [column.name for column in self._key] or [search.name], search.near or []
        if len(cells) != len(names):
            raise Invalid(f"`near` takes the cells of {', '.join(names)}")
        vector = f"(SELECT {expression} FROM {self._name} WHERE {_equal(zip(names, cells, strict=True))} LIMIT 1)"
        order = f"{expression} {item.ranking} {vector}"
        return _Ranking(f"{quote_ident(search.name)} IS NOT NULL AND {vector} IS NOT NULL", order, order, "(distance)")

    # ---------------------------------------------------------------- one row

    def _is_row(self, key: str) -> str:
        names = [column.name for column in self._key]
        cells = {name: cell for name, cell in values_in(key).items() if isinstance(cell, str)}
        if not names or list(cells) != names:
            raise Invalid(f"{self._relation.name} has no such key now; read its rows again")
        return _equal(cells.items())

    def _all(self, text: str) -> Grid:
        return self._run(text, lambda rows: self._grid(rows, lambda some: (list(some), False)))

    def row(self, key: str) -> Grid:
        return self._all(f"SELECT {self._listed} FROM {self._name} WHERE {self._is_row(key)}")

    def has(self, now: Grid, name: str, before: Cell) -> bool:
        """Whether the cell is still `before`. A new type may write the same value in another way: 1.5 as 1.500."""
        at = next((at for at, column in enumerate(self._columns) if column.name == name), None)
        if at is None:
            raise UndefinedColumn(f'column "{name}" does not exist')
        cell, type_ = now.rows[0].cells[at], self._columns[at].type
        if cell != before and before is not None:
            with suppress(QueryError):
                before = to_text(reader(type_)(before), type_)
        return cell == before

    def update(self, key: str, name: str, cell: Cell) -> Grid:
        """Returns the new row, or none if the statement has left it out."""
        assignment = f"{quote_ident(name)} = {_literal(cell)}"
        return self._all(f"UPDATE {self._name} SET {assignment} WHERE {self._is_row(key)} RETURNING {self._listed}")

    def replace(self, _key: str, _text: str) -> Grid:
        raise Invalid(f"{self._relation.name} is not a collection; /rows/update changes its cells")

    def delete(self, key: str) -> bool:
        return self._changes(f"DELETE FROM {self._name} WHERE {self._is_row(key)}")

    def insert(self, insert: Insert) -> bool:
        if insert.document != "{}":
            raise Invalid(f"{self._relation.name} is not a collection, and takes `cells`")
        names, cells = ", ".join(map(quote_ident, insert.cells)), ", ".join(map(_literal, insert.cells.values()))
        return self._changes(f"INSERT INTO {self._name} {f'({names}) VALUES ({cells})' if names else 'DEFAULT VALUES'}")

    def _changes(self, text: str) -> bool:
        return self._run(text, lambda result: getattr(result, "row_count", 0) > 0)
