"""What binding a definition gives: steps that the session runs in order, in one transaction, and notices for the user.

for step in definition.steps:
    ChangeCatalog   change = step.apply(catalog)        the catalog after the step before; then the work on rows
    Fill            run step.insert(catalog, change.created)
    Clear           remove all rows of the tables
    Fire            run their triggers for TRUNCATE
    Restart         gives a sequence a new counter
    Nested          bind another definition, and run its steps
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from msgspec import Struct, field

from phantomdb.frontends.sql.binding.binders import BaseQueryBinder
from phantomdb.frontends.sql.binding.names import Names
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import TEMPORARY_SCHEMA, Owned, Table
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import InsufficientPrivilege
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import DYNAMIC, facts

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax.parse import Statement


class ChangeCatalog(Struct, frozen=True):
    """`apply` binds the definition with the catalog that it gets, and raises what is wrong with it."""

    apply: Callable[[Catalog], Change]


class Fill(Struct, frozen=True):
    """CREATE TABLE AS: `insert` gives the rows for the table that the previous step created, by its id.
    `refreshed`: it fills this materialized view, and has passed the guard with the rights of its owner."""

    insert: Callable[[Catalog, int], plan.Insert]
    refreshed: Table | None = None


class Clear(Struct, frozen=True):
    """TRUNCATE. No foreign key of another table points to any of them. `has_readers`: it need not wait for
    transactions that only read them."""

    tables: tuple[int, ...]
    has_readers: bool = False


class Fire(Struct, frozen=True):
    """The triggers BEFORE or AFTER TRUNCATE."""

    tables: tuple[int, ...]
    is_after: bool


class Restart(Struct, frozen=True):
    """The next value of a sequence becomes `value`; None: its start."""

    sequence: int
    value: int | None = None


class Nested(Struct, frozen=True):
    """An element of CREATE SCHEMA, which has a search path of its own. It runs as the role `owner`, if there is one."""

    statement: Statement
    search_path: tuple[str, ...]
    owner: str = ""


Step = ChangeCatalog | Fill | Clear | Fire | Restart | Nested


class Definition(Struct):
    """`tag`: for the client; that of CREATE TABLE AS is "SELECT", to which the number of rows is added. `notices` is
    complete after the last step."""

    tag: str
    steps: list[Step] = field(default_factory=list)
    notices: list[str] = field(default_factory=list)


class DdlContext:
    """One definition while it is bound."""

    def __init__(self, queries: BaseQueryBinder, statement: Statement, tag: str) -> None:
        self.queries, self.statement, self.names = queries, statement, queries.names
        self.definition = Definition(tag)
        rights = self.names.rights
        self.rights = rights if rights is not None and isinstance(rights.role, str) else None  # of CREATE ROLE

    @property
    def is_restoring(self) -> bool:
        """Whether the session has the settings with which the output of pg_dump begins."""
        settings = self.queries.configuration
        return settings is not None and settings.show("check_function_bodies") == settings.show("row_security") == "off"

    def check_constants(self, definition: plan.Node | plan.Expression) -> None:
        """Raises FeatureNotSupported if a new view or policy would read a time otherwise than this session does."""
        if facts(definition).traits & DYNAMIC:
            from phantomdb.query.plans.dynamic_comparisons import require_utc_readings

            require_utc_readings(definition)

    def require_owner(self, item: Owned) -> None:
        """Raises InsufficientPrivilege unless the session owns the object that the statement names. The session itself
        checks what the statement changes (query/access/definitions.py)."""
        is_temporary = getattr(self.names.catalog.get(getattr(item, "schema", 0)), "name", "") == TEMPORARY_SCHEMA
        if self.rights is not None and not (is_temporary and not item.owned_by):
            self.rights.require_owner(item)

    def require_member(self, role: str, refusal: str) -> None:
        """Raises InsufficientPrivilege unless the session has the rights of the role."""
        if self.rights is not None and role not in self.rights.names:
            raise InsufficientPrivilege(refusal)

    def names_in(self, catalog: Catalog) -> Names:
        """Returns the same names in a catalog that may have changed."""
        if catalog is self.names.catalog:
            return self.names
        names = Names(catalog, self.names.database.name, self.names.search_path)
        names.rights = self.names.rights
        return names

    def add(self, apply: Callable[[Catalog], Change]) -> None:
        self.definition.steps.append(ChangeCatalog(apply))

    def notice(self, text: str) -> None:
        self.definition.notices.append(text)
