"""Which changes have a program, and who compiles it."""
from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.core.query import plan
from phantomdb.core.query.changes.programs import ChangeProgram, Compiler, NotPlain
from phantomdb.core.query.errors import FeatureNotSupported
from phantomdb.core.query.planning.facts import ROUTINE, WRITES, facts, traits_of

if TYPE_CHECKING:
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.core.query.engine import QueryEngine


def compile_change(statement: plan.Change, engine: QueryEngine, catalog: Catalog) -> ChangeProgram | None:
    """The program, or None: the statement needs the general path."""
    table = catalog.table(statement.table)
    stored = [*(column.default or column.generated for column in table.columns),
              *(check.condition for check in table.checks)]
    try:
        # users' functions see the rows that the statement has written before
        if traits_of(statement) & WRITES or any(item and facts(item.bound).traits & ROUTINE for item in stored):
            return None
        match statement:
            case plan.Update():
                return Compiler(statement, engine, catalog).update(statement)
            case plan.Delete():
                return Compiler(statement, engine, catalog).delete(statement)
            case plan.Insert():
                from phantomdb.core.query.changes.inserts import InsertCompiler
                return InsertCompiler(statement, engine, catalog).insert(statement)
    except (NotPlain, FeatureNotSupported, RecursionError):
        pass
    return None
