"""The statements of PL/pgSQL that run most often, as a tree of objects."""

from collections.abc import Callable, Iterable
from typing import TypeAlias

from phantomdb.frontends.sql.routines.embedded import EmbeddedExpression, EmbeddedStatement
from phantomdb.frontends.sql.routines.frame import Frame, Target
from phantomdb.query.values import Type

from .frames import RowDestination

_Run: TypeAlias = Callable[[Frame], Jump | None]

class Jump:
    """EXIT or CONTINUE. `label`: of the loop or block; "": the innermost loop."""

    def __init__(self, label: str, is_exit: bool) -> None: ...

class Step:
    def __call__(self, frame: Frame) -> Jump | None: ...

class Sequence(Step):
    """Statements one after the other, each with its place as Frame has it."""

    def __init__(self, steps: list[tuple[str, _Run]]) -> None: ...

class Block(Step):
    """`place`: that of the declarations."""

    def __init__(self, label: str, place: str, declarations: Iterable[_Run], body: _Run) -> None: ...

class Declare(Step):
    """Gives a variable its type and its first value. `find_type` returns the type and the id of its domain; if it
    `is_of_catalog`, the same for one catalog and scope."""

    def __init__(
        self,
        target: Target,
        find_type: Callable[[Frame], tuple[Type | None, int | None]],
        is_of_catalog: bool,
        default: EmbeddedExpression | None,
    ) -> None: ...

class Assignment(Step):
    def __init__(self, target: Target, expression: EmbeddedExpression) -> None: ...

class SqlStatement(Step):
    def __init__(self, statement: EmbeddedStatement, sets_found: bool) -> None: ...

class Into(Step):
    """A statement with INTO [STRICT]: it assigns the first row, or NULLs. Before that, `check_count` gets 2 if there
    are more rows, and 0 if STRICT finds none."""

    def __init__(
        self,
        statement: EmbeddedStatement,
        sets_found: bool,
        targets: Iterable[Target],
        is_strict: bool,
        check_count: Callable[[Frame, int], None],
    ) -> None: ...

class Return(Step):
    """RETURN, with or without a value; or RETURN NEXT."""

    def __init__(self, expression: EmbeddedExpression | None = None, is_next: bool = False) -> None: ...

class Branches(Step):
    """Runs the body of the first condition that is true."""

    def __init__(self, branches: Iterable[tuple[EmbeddedExpression, _Run]], otherwise: _Run) -> None: ...

class Exit(Step):
    """EXIT or CONTINUE, with the condition of WHEN."""

    def __init__(self, jump: Jump, condition: EmbeddedExpression | None) -> None: ...

class Loop(Step):
    def __init__(self, label: str, body: Sequence) -> None: ...
    def over(self, frame: Frame, items: Iterable[object], type_: Type | None = None) -> Jump | None:
        """Runs the body for each of the items, which have that type."""

class WhileLoop(Loop):
    """WHILE; without a condition, LOOP."""

    def __init__(self, label: str, body: Sequence, condition: EmbeddedExpression | None) -> None: ...

class ValueLoop(Loop):
    """Assigns each item to a variable."""

    def __init__(self, label: str, body: Sequence, target: Target) -> None: ...

class RowLoop(Loop):
    """Assigns each item as a row of a query."""

    def __init__(self, label: str, body: Sequence, destination: RowDestination) -> None: ...
