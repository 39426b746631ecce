"""The clause that an expression is part of, and what it may contain there."""

from __future__ import annotations

from msgspec import Struct


class Clause(Struct, frozen=True):
    name: str
    aggregates: bool = False
    windows: bool = False
    subqueries: bool = True
    sets: bool = False  # set-returning functions
    shows_modifiers: bool = False  # '0'::numeric(10,2) stays a cast, since pg_get_expr() prints the plan


WHERE = Clause("WHERE")
ON = Clause("JOIN conditions")
SELECT = Clause("SELECT", aggregates=True, windows=True, sets=True)
HAVING = Clause("HAVING", aggregates=True)
GROUP_BY = Clause("GROUP BY", sets=True)
ORDER_BY = Clause("ORDER BY")
LIMIT = Clause("LIMIT")
ARGUMENT = Clause("an aggregate's arguments")
WINDOW = Clause("a window definition", aggregates=True, sets=True)
WINDOW_ARGUMENT = Clause("a window function's arguments or frame", aggregates=True)
VALUES = Clause("VALUES")
INSERTED_ROW = Clause("VALUES", sets=True)  # the only row of an INSERT
FROM = Clause("functions in FROM")
AS_OF = Clause("AS OF SYSTEM TIME")
RETURNING = Clause("RETURNING")
SET = Clause("UPDATE")
CALL = Clause("CALL arguments")
MERGE = Clause("MERGE WHEN")
