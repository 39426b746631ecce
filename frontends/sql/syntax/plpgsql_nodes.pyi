"""The nodes of the syntax trees of PL/pgSQL, for type checking only. PostgreSQL's plpgsql.h explains their fields.

As in SQL's trees (pg_nodes.pyi), a `Node` has one key, its kind, and fields that are zero, false or empty are left out.
The parser does not describe these nodes, so tests/frontends/sql/syntax/test_nodes.py compares them with its trees.
"""

from typing import TypeAlias

from typing_extensions import TypedDict

class Node(TypedDict, total=False, closed=True):
    PLpgSQL_function: Function
    PLpgSQL_var: Var
    PLpgSQL_type: Type
    PLpgSQL_row: Row
    PLpgSQL_rec: Rec
    PLpgSQL_recfield: Recfield
    PLpgSQL_expr: Expr
    PLpgSQL_exception_block: ExceptionBlock
    PLpgSQL_exception: Handler
    PLpgSQL_condition: Condition
    PLpgSQL_if_elsif: IfElsif
    PLpgSQL_case_when: CaseWhen
    PLpgSQL_raise_option: RaiseOption
    PLpgSQL_diag_item: DiagItem
    PLpgSQL_stmt_block: StmtBlock
    PLpgSQL_stmt_assign: StmtAssign
    PLpgSQL_stmt_if: StmtIf
    PLpgSQL_stmt_case: StmtCase
    PLpgSQL_stmt_loop: StmtLoop
    PLpgSQL_stmt_while: StmtWhile
    PLpgSQL_stmt_fori: StmtFori
    PLpgSQL_stmt_fors: StmtFors
    PLpgSQL_stmt_forc: StmtForc
    PLpgSQL_stmt_dynfors: StmtDynfors
    PLpgSQL_stmt_foreach_a: StmtForeachA
    PLpgSQL_stmt_exit: StmtExit
    PLpgSQL_stmt_return: StmtReturn
    PLpgSQL_stmt_return_next: StmtReturnNext
    PLpgSQL_stmt_return_query: StmtReturnQuery
    PLpgSQL_stmt_raise: StmtRaise
    PLpgSQL_stmt_assert: StmtAssert
    PLpgSQL_stmt_execsql: StmtExecsql
    PLpgSQL_stmt_dynexecute: StmtDynexecute
    PLpgSQL_stmt_getdiag: StmtGetdiag
    PLpgSQL_stmt_open: StmtOpen
    PLpgSQL_stmt_fetch: StmtFetch
    PLpgSQL_stmt_close: StmtClose
    PLpgSQL_stmt_perform: StmtPerform
    PLpgSQL_stmt_call: StmtCall
    PLpgSQL_stmt_commit: StmtCommit
    PLpgSQL_stmt_rollback: StmtRollback

class Function(TypedDict, total=False, closed=True):
    new_varno: int
    old_varno: int
    datums: list[Node]
    action: Node

class Var(TypedDict, total=False, closed=True):
    refname: str
    lineno: int
    datatype: Node
    isconst: bool
    notnull: bool
    default_val: Node
    cursor_explicit_expr: Node
    cursor_explicit_argrow: int
    cursor_options: int

class Type(TypedDict, total=False, closed=True):
    typname: str

class RowField(TypedDict, total=False, closed=True):
    name: str
    varno: int

class Row(TypedDict, total=False, closed=True):
    refname: str
    lineno: int
    fields: list[RowField]

class Rec(TypedDict, total=False, closed=True):
    refname: str
    dno: int
    lineno: int

class Recfield(TypedDict, total=False, closed=True):
    fieldname: str
    recparentno: int

class Expr(TypedDict, total=False, closed=True):
    query: str
    parseMode: int

class ExceptionBlock(TypedDict, total=False, closed=True):
    exc_list: list[Node]

class Handler(TypedDict, total=False, closed=True):
    conditions: list[Node]
    action: list[Node]

class Condition(TypedDict, total=False, closed=True):
    condname: str

class IfElsif(TypedDict, total=False, closed=True):
    lineno: int
    cond: Node
    stmts: list[Node]

class CaseWhen(TypedDict, total=False, closed=True):
    lineno: int
    expr: Node
    stmts: list[Node]

class RaiseOption(TypedDict, total=False, closed=True):
    opt_type: int
    expr: Node

class DiagItem(TypedDict, total=False, closed=True):
    kind: str
    target: int

class StmtBlock(TypedDict, total=False, closed=True):
    lineno: int
    label: str
    body: list[Node]
    exceptions: Node

class StmtAssign(TypedDict, total=False, closed=True):
    lineno: int
    varno: int
    expr: Node

class StmtIf(TypedDict, total=False, closed=True):
    lineno: int
    cond: Node
    then_body: list[Node]
    elsif_list: list[Node]
    else_body: list[Node]

class StmtCase(TypedDict, total=False, closed=True):
    lineno: int
    t_expr: Node
    t_varno: int
    case_when_list: list[Node]
    have_else: bool
    else_stmts: list[Node]

class StmtLoop(TypedDict, total=False, closed=True):
    lineno: int
    label: str
    body: list[Node]

class StmtWhile(TypedDict, total=False, closed=True):
    lineno: int
    label: str
    cond: Node
    body: list[Node]

class StmtFori(TypedDict, total=False, closed=True):
    lineno: int
    label: str
    var: Node
    lower: Node
    upper: Node
    step: Node
    reverse: bool
    body: list[Node]

class StmtFors(TypedDict, total=False, closed=True):
    lineno: int
    label: str
    var: Node
    body: list[Node]
    query: Node

class StmtForc(TypedDict, total=False, closed=True):
    lineno: int
    label: str
    var: Node
    body: list[Node]
    curvar: int
    argquery: Node

class StmtDynfors(TypedDict, total=False, closed=True):
    lineno: int
    label: str
    var: Node
    body: list[Node]
    query: Node
    params: list[Node]

class StmtForeachA(TypedDict, total=False, closed=True):
    lineno: int
    label: str
    varno: int
    slice: int
    expr: Node
    body: list[Node]

class StmtExit(TypedDict, total=False, closed=True):
    lineno: int
    is_exit: bool
    label: str
    cond: Node

class StmtReturn(TypedDict, total=False, closed=True):
    lineno: int
    expr: Node

class StmtReturnNext(TypedDict, total=False, closed=True):
    lineno: int
    expr: Node

class StmtReturnQuery(TypedDict, total=False, closed=True):
    lineno: int
    query: Node
    dynquery: Node
    params: list[Node]

class StmtRaise(TypedDict, total=False, closed=True):
    lineno: int
    elog_level: int
    condname: str
    message: str
    params: list[Node]
    options: list[Node]

class StmtAssert(TypedDict, total=False, closed=True):
    lineno: int
    cond: Node
    message: Node

class StmtExecsql(TypedDict, total=False, closed=True):
    lineno: int
    sqlstmt: Node
    into: bool
    strict: bool
    target: Node

class StmtDynexecute(TypedDict, total=False, closed=True):
    lineno: int
    query: Node
    into: bool
    strict: bool
    target: Node
    params: list[Node]

class StmtGetdiag(TypedDict, total=False, closed=True):
    lineno: int
    is_stacked: bool
    diag_items: list[Node]

class StmtOpen(TypedDict, total=False, closed=True):
    lineno: int
    curvar: int
    cursor_options: int
    argquery: Node
    query: Node
    dynquery: Node
    params: list[Node]

class StmtFetch(TypedDict, total=False, closed=True):
    lineno: int
    target: Node
    curvar: int
    direction: int
    how_many: int
    expr: Node
    is_move: bool
    returns_multiple_rows: bool

class StmtClose(TypedDict, total=False, closed=True):
    lineno: int
    curvar: int

class StmtPerform(TypedDict, total=False, closed=True):
    lineno: int
    expr: Node

class StmtCall(TypedDict, total=False, closed=True):
    lineno: int
    expr: Node
    is_call: bool
    target: Node

class StmtCommit(TypedDict, total=False, closed=True):
    lineno: int
    chain: bool

class StmtRollback(TypedDict, total=False, closed=True):
    lineno: int
    chain: bool

AnyLoop: TypeAlias = StmtLoop | StmtWhile | StmtFori | StmtFors | StmtForc | StmtDynfors | StmtForeachA
AnyExecute: TypeAlias = StmtDynexecute | StmtDynfors | StmtOpen | StmtReturnQuery
