"""Gives an imported table what its SQLite database declares: counting keys, defaults, constraints and indexes.

Each is a statement of its own, run after the rows are loaded. SQLite has other functions and enforces less, so one may
fail. The others still run, so that the import can name all `losses` at once: the rules without which the application
would store or find other rows than before, and get no error.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import groupby
from typing import Any

from phantomdb.files.sqlite.expressions import (
    Tokens,
    default,
    expression,
    group_at,
    items_of,
    name_of,
    tokens_of,
    words_of,
)
from phantomdb.files.sqlite.tables import rows_of
from phantomdb.query.errors import QueryError
from phantomdb.query.functions.text.quoting import quote_ident
from phantomdb.query.loading.column_names import names_of_columns
from phantomdb.query.loading.names import Name
from phantomdb.query.values import BIGINT, TEXT, Type


def certain_losses(path: str, table: str) -> list[str]:
    """The rules of a table that have no counterpart here, which is known before any row is loaded."""
    ((text,),) = rows_of(path, "SELECT sql FROM sqlite_master WHERE name = ? AND type = 'table'", table)
    words = words_of(tokens_of(text or ""))
    losses = [
        f"{table}: {loss}"
        for found, loss in (
            (" COLLATE NOCASE ", "COLLATE NOCASE is not kept for comparisons: use lower() or ILIKE"),
            (" COLLATE RTRIM ", "COLLATE RTRIM is not kept for comparisons: use rtrim()"),
            (" ON CONFLICT ", "ON CONFLICT of its constraints is not kept: write it in INSERT"),
        )
        if found in words
    ]
    generated = rows_of(path, "SELECT name FROM pragma_table_xinfo(?) WHERE hidden > 1", table)
    losses += [f"{table}.{name} keeps its values, but is not computed any more" for (name,) in generated]
    triggers = "SELECT name FROM sqlite_master WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE"
    return losses + [f"the trigger {name} of {table} is not kept" for (name,) in rows_of(path, triggers, table)]


class Keeper:
    """Carries the constraints and indexes of a SQLite table over. `table` of the database at `path` has been imported
    as `name`. `tables`: all that are being imported, in order; a foreign key is added once both its tables are there. A
    dry run only collects `statements`."""

    def __init__(self, sql: Any, path: str, table: str, name: Name, tables: Sequence[str], *, is_dry_run: bool) -> None:
        self.sql, self.is_dry_run = sql, is_dry_run
        self.path, self.table, self.name, self.tables = path, table, name, tables
        self.statements: list[str] = []
        self.notes: list[str] = []
        self.losses: list[str] = []
        self.columns: dict[str, tuple[str, Type]] = {}  # our name and type, by SQLite's name in lower case

    def run(self, types: Mapping[str, Type], key: Sequence[str]) -> None:
        """Adds the table's constraints and indexes. `types` and `key` are those of the new table."""
        self.columns = {
            theirs: (ours, types[ours]) for theirs, ours in self.names_of(self.table).items() if ours in types
        }
        definition = self.definition(self.table)
        if not key and self.ask("SELECT 1 FROM pragma_table_info(?) WHERE pk", self.table):
            self.losses.append(f"{self.table}: the primary key is not kept: a column of it has NULL, or is not read")
        self.keep_columns(definition, key)
        self.keep_checks(definition)
        self.keep_indexes()
        waiting = {name.lower() for name in self.tables[self.tables.index(self.table) + 1 :]} if self.tables else set()
        for child in self.tables or [self.table]:
            if child.lower() not in waiting:
                self.keep_foreign_keys(child, waiting)
        self.note_others(definition, is_last=bool(self.tables) and not waiting)

    def ask(self, query: str, *parameters: str) -> list[tuple[Any, ...]]:
        return list(rows_of(self.path, query, *parameters))

    def definition(self, name: str) -> Tokens:
        ((text,),) = self.ask("SELECT sql FROM sqlite_master WHERE name = ? AND type <> 'trigger'", name)
        return tokens_of(text or "")

    def names_of(self, table: str) -> dict[str, str]:
        theirs = [name for (name,) in self.ask("SELECT name FROM pragma_table_xinfo(?) WHERE hidden <> 1", table)]
        return {name.lower(): ours for name, ours in zip(theirs, names_of_columns(theirs), strict=True)}

    def attempt(self, statement: str) -> QueryError | None:
        """Runs a statement, which may fail without harm to an open transaction."""
        is_guarded = self.sql.session.in_transaction and not self.is_dry_run
        try:
            if not self.is_dry_run:
                self.sql.execute(f"SAVEPOINT import; {statement}; RELEASE import" if is_guarded else statement)
        except QueryError as error:
            if is_guarded:
                self.sql.execute("ROLLBACK TO import")
            return error
        self.statements.append(statement)
        return None

    def keep(self, what: str, statement: str, *, has_rows_at_fault: bool = False, is_rule: bool = True) -> None:
        """Runs a statement that adds a part of the schema, and records a failure. `has_rows_at_fault`: rows may break
        the constraint, as SQLite checks foreign keys only if asked to. `is_rule`: it is there for more than speed."""
        error = self.attempt(statement)
        if error is None:
            return
        why = f"{error}{f' ({error.detail})' if error.detail else ''}"
        if has_rows_at_fault and self.attempt(f"{statement} NOT VALID") is None:
            self.notes.append(f"{what} holds for new rows only: {why}")
        else:
            (self.losses if is_rule else self.notes).append(f"{what} is not kept: {why}")

    # ---------------------------------------------------------------- columns

    def keep_columns(self, definition: Tokens, key: Sequence[str]) -> None:
        counts = not self.ask("SELECT 1 FROM pragma_index_list(?) WHERE origin = 'pk'", self.table)  # by its rowid
        for theirs, is_required, text, place in self.ask(
            'SELECT name, "notnull", dflt_value, pk FROM pragma_table_xinfo(?)', self.table
        ):
            if theirs.lower() not in self.columns:
                continue
            name, type_ = self.columns[theirs.lower()]
            alter, where = f"ALTER TABLE {self.name} ALTER {quote_ident(name)}", f"{self.table}.{theirs}"
            if is_required and name not in key:
                self.keep(f"NOT NULL of {where}", f"{alter} SET NOT NULL")
            if place and counts and type_ is BIGINT and list(key) == [name]:
                self.keep(
                    f"the counting of {where}",
                    f"{alter} ADD GENERATED BY DEFAULT AS IDENTITY (START WITH {self.last_key(definition) + 1})",
                )
            elif text is not None:
                self.keep(f"the default {text} of {where}", f"{alter} SET DEFAULT {default(text, type_)}")

    def last_key(self, definition: Tokens) -> int:
        table = '"' + self.table.replace('"', '""') + '"'
        used = self.ask(f"SELECT max(_rowid_) FROM {table}")
        if " AUTOINCREMENT " in words_of(definition):  # then the keys of deleted rows are not given again
            used += self.ask("SELECT seq FROM sqlite_sequence WHERE name = ?", self.table)
        return max(0, *(int(number or 0) for (number,) in used))

    def keep_checks(self, definition: Tokens) -> None:
        for at, token in enumerate(definition[:-1]):
            if token.upper() == "CHECK" and definition[at + 1] == "(":
                condition = expression(group_at(definition, at + 1), self.columns)
                is_named = definition[at - 2].upper() == "CONSTRAINT"
                name = f"CONSTRAINT {quote_ident(name_of(definition[at - 1]).lower())} " if is_named else ""
                self.keep(
                    f"CHECK ({condition}) of {self.table}",
                    f"ALTER TABLE {self.name} ADD {name}CHECK ({condition})",
                    has_rows_at_fault=True,
                )

    # ---------------------------------------------------------------- indexes

    def keep_indexes(self) -> None:
        for index, is_unique, origin, is_partial in self.ask(
            'SELECT name, "unique", origin, partial FROM pragma_index_list(?) ORDER BY seq DESC', self.table
        ):
            definition = self.definition(index) if origin == "c" else ()
            written = list(items_of(definition))
            parts, is_plain = [], True
            for place, name, descends, collation in self.ask(
                "SELECT seqno, name, desc, upper(coll) FROM pragma_index_xinfo(?) WHERE key", index
            ):
                if name is None:
                    words = [token.upper() for token in written[place]]
                    end = next((at for at, word in enumerate(words) if word in ("COLLATE", "ASC", "DESC")), len(words))
                    part, is_text = f"({expression(written[place][:end], self.columns)})", True
                else:
                    ours, type_ = self.columns.get(name.lower(), (name, TEXT))
                    part, is_text = quote_ident(ours), type_ is TEXT
                if is_unique and is_text and collation in ("NOCASE", "RTRIM"):
                    part, is_plain = f"{'lower' if collation == 'NOCASE' else 'rtrim'}({part})", False
                parts.append(part + " DESC" * (descends and origin == "c"))
            keys = ", ".join(parts)
            if origin == "c":
                self.keep_index(index, is_unique, keys, definition if is_partial else ())
                continue
            if origin == "u":  # also beside the next, for ON CONFLICT and foreign keys
                names = ", ".join(
                    quote_ident(self.columns.get(name.lower(), (name,))[0])
                    for (name,) in self.ask("SELECT name FROM pragma_index_info(?)", index)
                )
                self.keep(f"UNIQUE ({names}) of {self.table}", f"ALTER TABLE {self.name} ADD UNIQUE ({names})")
            if not is_plain:
                self.keep(f"UNIQUE ({keys}) of {self.table}", f"CREATE UNIQUE INDEX ON {self.name} ({keys})")

    def keep_index(self, index: str, is_unique: bool, keys: str, partial: Tokens) -> None:
        """Creates one of the table's indexes. `partial`: its definition, if that has a condition."""
        where = ""
        if partial:
            start = partial.index("(")
            where = f" WHERE {expression(partial[start + len(group_at(partial, start)) + 3 :], self.columns)}"
        create, rest = f"CREATE {'UNIQUE ' * is_unique}INDEX", f"ON {self.name} ({keys}){where}"
        if self.attempt(f"{create} {quote_ident(index.lower())} {rest}") is not None:  # the name may be taken
            self.keep(f"the index {index}", f"{create} {rest}", is_rule=bool(is_unique))

    # ---------------------------------------------------------------- the rest

    def keep_foreign_keys(self, child: str, waiting: set[str]) -> None:
        """Adds the foreign keys of `child` that are still missing, unless they refer to a table that is `waiting`."""

        def ours(table: str) -> Name:
            return self.name if table.lower() == self.table.lower() else Name(self.name.schema, table.lower())

        def listed(table: str, columns: Sequence[str]) -> str:
            names = self.names_of(table)
            return ", ".join(quote_ident(names.get(column.lower(), column)) for column in columns)

        keys = self.ask(
            'SELECT id, "table", on_update, on_delete, "from", "to" FROM pragma_foreign_key_list(?) '
            "ORDER BY id DESC, seq",
            child,
        )
        # SQLite numbers them from the last in the definition.
        clauses = words_of(self.definition(child)).split(" REFERENCES ")[1:]
        for clause, ((_, parent, on_update, on_delete), pairs) in zip(
            clauses, groupby(keys, lambda row: row[:4]), strict=False
        ):
            *_, sources, targets = zip(*pairs, strict=True)
            if parent.lower() in waiting or (child != self.table and parent.lower() != self.table.lower()):
                continue
            text = f"FOREIGN KEY ({listed(child, sources)}) REFERENCES {ours(parent)}"
            text += f" ({listed(parent, targets)})" if targets[0] else ""
            for event, action in (("DELETE", on_delete), ("UPDATE", on_update)):
                text += f" ON {event} {action}" if action != "NO ACTION" else ""
            if "DEFERRABLE INITIALLY DEFERRED" in clause and "NOT DEFERRABLE" not in clause:
                text += " DEFERRABLE INITIALLY DEFERRED"
            self.keep(f"{text} of {child}", f"ALTER TABLE {ours(child)} ADD {text}", has_rows_at_fault=True)

    def note_others(self, definition: Tokens, *, is_last: bool) -> None:
        if " CREATE VIRTUAL " in words_of(definition):
            self.notes.append(f"{self.table}: the rows of this virtual table are in an ordinary one")
        if is_last and (folded := [table for table in self.tables if self.has_capitals(table)]):
            self.notes.append(
                f"names are in lower case now, in {', '.join(folded)}; for a mapper that quotes them, use --data-only"
            )
        if is_last and (views := self.ask("SELECT name FROM sqlite_master WHERE type = 'view'")):
            self.notes.append(f"views are not kept: {', '.join(name for (name,) in views)}")

    def has_capitals(self, table: str) -> bool:
        names = [table, *[name for (name,) in self.ask("SELECT name FROM pragma_table_info(?)", table)]]
        return any(name != name.lower() for name in names)
