"""COPY: rows from a file into a table, and of a table or query into a file.

    COPY t (a, b) FROM '/tmp/x.csv' (FORMAT csv, HEADER)          COPY t FROM 'x.tbl' DELIMITER '|'
    COPY (SELECT ...) TO 'x.parquet' (FORMAT parquet)             COPY t TO 'x.csv' WITH CSV HEADER

    COPY t FROM ? (FORMAT csv)           COPY (SELECT ... WHERE a = ?) TO ?
    COPY t FROM 'x.csv.gz' (FORMAT auto, DATES dmy)          the format of the file is detected

The options may be in parentheses or in PostgreSQL's older form. A path names a file on the machine of the database. A
parameter may be a path or an open binary file; the shell passes STDIN and STDOUT as open files.
"""

from __future__ import annotations

import io
import os
from collections.abc import Iterator, Mapping, Sequence
from typing import IO, TYPE_CHECKING, Any

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.names import table_of
from phantomdb.frontends.sql.encodings import CODECS
from phantomdb.frontends.sql.given_files import client_files, not_sent, paths_read_by
from phantomdb.frontends.sql.routines.origins import copying_into
from phantomdb.frontends.sql.settings import options_of, text_of_constant
from phantomdb.frontends.sql.settings.checks import is_true
from phantomdb.frontends.sql.syntax.extensions import MARK
from phantomdb.frontends.sql.syntax.parse import Statement, location_of, query_of, split, text_of
from phantomdb.query.catalog.objects import View
from phantomdb.query.catalog.triggers import table_for
from phantomdb.query.errors import (
    CharacterNotInRepertoire,
    DatatypeMismatch,
    FeatureNotSupported,
    InvalidColumnReference,
    InvalidParameterValue,
    QueryError,
    SyntaxFailure,
    UndefinedColumn,
)
from phantomdb.query.loading.files import files
from phantomdb.query.loading.formats import Dialect, FileFormat, encoding_named
from phantomdb.query.loading.load import load_batches
from phantomdb.query.loading.names import Name
from phantomdb.query.loading.replay import Rereading
from phantomdb.query.result import Result
from phantomdb.query.roles import Role
from phantomdb.query.values.numbers import capped_int

if TYPE_CHECKING:
    from phantomdb.frontends.sql.base_session import BaseSqlSession
    from phantomdb.frontends.sql.parameters import Parameters
    from phantomdb.frontends.sql.syntax import pg_nodes as pg
    from phantomdb.query.catalog.objects import Table
    from phantomdb.query.loading.values import Batch
    from phantomdb.query.values import Type

_KINDS = {
    "text": "text",
    "csv": "csv",
    "jsonl": "jsonl",
    "ndjson": "jsonl",
    "json": "jsonl",
    "parquet": "parquet",
    "arrow": "arrow",
    "excel": "excel",
    "auto": "auto",
    "binary": "binary",
}
_OPTIONS = {"format", "delimiter", "null", "header", "quote", "escape", "encoding", "freeze"}
_DIALECT_OPTIONS = {"format", "delimiter", "null", "header", "quote", "encoding", "decimal", "dates", "skip", "sheet"}
_FORCING = ("force_quote", "force_null", "force_not_null")  # these name columns
_UNSUPPORTED = {"on_error", "default", "log_verbosity", "reject_limit"}


def paths_of(text: str, parameters: Parameters) -> list[tuple[str, bool]]:
    """Returns (path, whether it is read) of each COPY of the text that names one and of each read_file(), in the order
    of their use. Empty if no COPY names a path. May raise SyntaxFailure or FeatureNotSupported."""
    paths, has_copy = [], False
    for statement in split(text):
        read = paths_read_by(statement, parameters)
        paths += [(path, True) for path in read]
        node = statement.node.get("CopyStmt", {})
        if not node.get("filename", MARK).startswith(MARK) and "is_program" not in node:
            if node["filename"] in read:
                raise not_sent("a COPY that replaces its own source", "write to another path")
            paths.append((node["filename"], "is_from" in node))
            has_copy = True
    return paths if has_copy else []


def run(sql: BaseSqlSession, statement: Statement, node: pg.CopyStmt, parameters: Parameters) -> Result:
    """Runs COPY. Raises SyntaxFailure, FeatureNotSupported, InsufficientPrivilege, and what reading, writing and
    inserting raise."""
    if "is_program" in node:
        raise FeatureNotSupported("COPY with PROGRAM")
    file, parameters = _file(statement, node.get("filename"), parameters)
    if isinstance(file, str) and (open_file := client_files.get()) is not None:
        file = open_file(file, "is_from" in node) or file
    if isinstance(file, str):
        with sql.session.failing():
            sql.session.identity.require(Role.ADMIN, "use files of the server")
        sql.session.backend.require_own_node()
    file_format, (table, columns) = _stated(sql, node), _target(sql, node)
    if table is not None and "is_from" in node:
        with files().readable(file, file_format, sql.session.engine.store.options.temporary_folder) as path:
            return _load(sql, statement, table, columns, path, file_format)
    if table is not None and table.is_flexible and file_format.kind == "jsonl" and not columns:
        return Result(tag="COPY", row_count=files().write_documents(sql.session, table.name, file))
    file_format = replace(file_format, styles=sql.session.scope.styles)
    try:
        count = sql.stream(
            _source(statement, table, columns, file_format),
            lambda rows: files().write(rows, file, file_format),
            parameters,
        )
    except CharacterNotInRepertoire as error:
        if table is not None and error.column is not None:
            error.table, error.args = table.name, (f'table "{table.name}": {error}',)
        raise
    return Result(tag="COPY", row_count=count)


def stream_of(sql: BaseSqlSession, statement: Statement) -> tuple[bool, bool, int] | None:
    """Returns (whether it reads, whether it is binary, number of columns) of COPY FROM STDIN or TO STDOUT; None for
    another COPY. Raises what is wrong with the statement before any data."""
    node = statement.node["CopyStmt"]
    if "filename" in node:
        return None
    try:
        file_format, (table, columns) = _stated(sql, node), _target(sql, node)
        is_binary = file_format.kind not in ("text", "csv", "jsonl")
        if table is not None and "is_from" in node:
            _load_nothing(sql, statement, table, columns)
            return True, is_binary, len(columns or _stored_names(table))
        from phantomdb.frontends.sql.descriptions import describe

        described = describe(sql, _source(statement, table, columns, file_format), ()).columns
    except QueryError as error:
        raise statement.placed(error) from None
    if described is None:
        raise FeatureNotSupported("COPY query must have a RETURNING clause")
    return False, is_binary, len(described[0])


def _load_nothing(sql: BaseSqlSession, statement: Statement, table: Table, columns: list[str]) -> None:
    """Raises if the session may not load these columns, so that its client need not send the rows first."""
    if not table.is_flexible:
        names = columns or _stored_names(table)
        load_batches(
            sql.session, table, names, _filtered(sql, statement, table, names, iter(())), statement_triggers=False
        )


def _stated(sql: BaseSqlSession, node: pg.CopyStmt) -> FileFormat:
    """Returns the format that the options state. A client's own data is in its encoding."""
    options, is_read = node.get("options", []), "is_from" in node
    encoding = "UTF8" if "filename" in node else sql.session.settings.values.get("client_encoding", "UTF8")
    file_format = (
        _format(options, is_read, CODECS[encoding])
        if _dialect_of(options) is None or not is_read
        else FileFormat("auto")
    )
    if file_format.kind == "auto" and not is_read:
        raise InvalidParameterValue("FORMAT auto goes with COPY FROM")
    return file_format


def _target(sql: BaseSqlSession, node: pg.CopyStmt) -> tuple[Table | None, list[str]]:
    """Returns the table, unless there is a query, and the columns that are named."""
    columns = [text_of(item) for item in node.get("attlist", ())]
    if "query" in node:
        return None, columns
    named = sql.names().find(node["relation"]["relname"], node["relation"].get("schemaname", ""))
    if "is_from" in node and isinstance(named, View) and named.has_trigger_instead("INSERT"):
        table = table_for(named)
    else:
        table = table_of(sql.names(), node["relation"])
    for column in columns:
        if table.column(column) is None and not table.is_flexible:
            raise UndefinedColumn(f'column "{column}" of relation "{table.name}" does not exist', column=column)
    return table, columns


def _stored_names(table: Table) -> list[str]:
    return [column.name for column in table.columns if column.generated is None]


def _source(statement: Statement, table: Table | None, columns: list[str], file_format: FileFormat) -> Statement:
    """Returns the query of COPY TO. PostgreSQL's formats go by position and have no generated columns, as in COPY
    FROM."""
    node = statement.node["CopyStmt"]
    if table is None:
        return statement.inner(node["query"])
    names = (
        _stored_names(table) if file_format.kind in ("text", "csv", "binary") else [one.name for one in table.columns]
    )
    fields: list[pg.Node] = (
        [{"A_Star": {}}]
        if table.is_flexible and not columns
        else [{"String": {"sval": name}} for name in columns or names]
    )
    return statement.inner(query_of([{"ColumnRef": {"fields": [field]}} for field in fields], node["relation"]))


def _file(statement: Statement, name: str | None, parameters: Parameters) -> tuple[str | IO[bytes], Parameters]:
    """Returns (path or open file, the parameters with None in its place)."""
    if name is None and not parameters:
        raise FeatureNotSupported("STDIN and STDOUT outside the shell; pass an open file as a parameter (FROM ?)")
    if name is not None and not name.startswith(MARK):
        return name, parameters
    others: Any = dict(parameters) if isinstance(parameters, Mapping) else list(parameters)
    if name is None:  # STDIN or STDOUT: the last one
        file = others.popitem()[1] if isinstance(others, dict) else others.pop()
    else:
        key: Any = statement.parameters[int(name[1:]) - 1]
        try:
            file, others[key] = others[key], None
        except LookupError:
            file = None
    if isinstance(file, str | os.PathLike):
        return os.fspath(file), others
    check_file(file)
    return file, others


def check_file(file: object) -> None:
    """Raises DatatypeMismatch unless `file` is an open binary file."""
    if not (hasattr(file, "read") or hasattr(file, "write")) or isinstance(file, io.TextIOBase):
        raise DatatypeMismatch(
            "COPY takes a path or an open binary file, not "
            f"{'a text file' if isinstance(file, io.TextIOBase) else type(file).__name__}"
        )


def _dialect_of(nodes: list[pg.Node]) -> Dialect | None:
    """Returns what the options say of a file whose format is detected (FORMAT auto and excel). Returns None if they
    define the format."""
    kind = next(
        (
            text_of_constant(node["DefElem"]["arg"])
            for node in nodes
            if node["DefElem"]["defname"] == "format" and "arg" in node["DefElem"]
        ),
        "text",
    ).lower()
    if kind not in ("auto", "excel"):
        return None
    options = options_of(nodes, _DIALECT_OPTIONS, f"COPY with FORMAT {kind}")
    header, skip = options.get("header"), options.get("skip")
    if skip is not None and not skip.isdecimal():
        raise InvalidParameterValue("COPY SKIP is a number of lines", position=location_of(nodes))
    return Dialect(
        "excel" if kind == "excel" else None,
        options.get("delimiter"),
        options.get("quote"),
        options.get("null"),
        None if header is None else is_true(header, "HEADER"),
        options.get("encoding"),
        None if skip is None else capped_int(skip),
        options.get("decimal"),
        options.get("dates"),
        options.get("sheet"),
    )


def _load(
    sql: BaseSqlSession, statement: Statement, table: Table, columns: list[str], path: str, file_format: FileFormat
) -> Result:
    node = statement.node["CopyStmt"]
    detected = _dialect_of(node.get("options", []))
    named = sql.names().relation(node["relation"]["relname"], node["relation"].get("schemaname", ""))
    if table.is_flexible and file_format.kind == "jsonl":
        detected = Dialect("jsonl")
    if detected is not None:
        if "whereClause" in node or isinstance(named, View):
            raise FeatureNotSupported(
                "COPY ... WHERE into a collection, and COPY with a format that is detected with "
                "WHERE or into a partition or view"
            )
        schema = sql.session.catalog.schema_by_id(table.schema)
        count, notes = files().append(sql, path, detected, Name(schema.name, table.name), columns)
        sql.notices += notes
        return Result(tag="COPY", row_count=count)
    wanted = tuple(columns or _stored_names(table))
    if not wanted and file_format.kind == "csv":
        raise FeatureNotSupported("CSV for a table without columns is not supported; use the text or binary format")
    if unknown := {*file_format.force_null, *file_format.force_not_null} - {"*", *wanted}:
        kind = UndefinedColumn if table.column(min(unknown)) is None else InvalidColumnReference
        raise kind(f'column "{min(unknown)}" of FORCE_NULL or FORCE_NOT_NULL is not referenced by COPY')

    def read() -> tuple[Sequence[str], Iterator[Batch]]:
        if file_format.kind == "binary":
            names: Sequence[str] = wanted
            batches = files().binary_batches(path, names, _types(table, names), file_format.encoding)
        else:
            names, batches = files().batches(path, file_format, wanted, bool(columns))
        batches = _filtered(sql, statement, table, names, batches)
        if isinstance(named, View) and named.partition is not None:
            from phantomdb.frontends.sql.partitions.rows import checked

            batches = checked(
                sql.session.catalog, named, table, dict(zip(names, _types(table, names), strict=True)), batches
            )
        return names, batches

    with copying_into(named.name):
        names, first = read()
        count = load_batches(
            sql.session, table, names, Rereading(first, lambda: read()[1]), statement_triggers=named.id == table.id
        )
    return Result(tag="COPY", row_count=count)


def _types(table: Table, names: Sequence[str]) -> list[Type]:
    """Returns the types of the columns. Raises FeatureNotSupported if one is a field of a collection."""
    columns = [table.column(name) or table.column(name.lower()) for name in names]
    if table.is_flexible or None in columns:
        raise FeatureNotSupported(f'this COPY needs declared columns of "{table.name}"')
    return [column.type for column in columns if column is not None]


def _filtered(
    sql: BaseSqlSession, statement: Statement, table: Table, names: Sequence[str], batches: Iterator[Batch]
) -> Iterator[Batch]:
    """Returns the rows for which the statement's WHERE holds. It may name the columns that the file has."""
    condition = statement.node["CopyStmt"].get("whereClause")
    if condition is None:
        return batches
    from phantomdb.frontends.sql.utility.copy_conditions import kept_rows

    return kept_rows(sql, statement, condition, table, dict(zip(names, _types(table, names), strict=True)), batches)


def _format(nodes: list[pg.Node], is_read: bool, encoding: str) -> FileFormat:
    for node in nodes:
        if (name := node["DefElem"]["defname"]) in _UNSUPPORTED:
            raise FeatureNotSupported(f"COPY with {name.upper()}", position=location_of(node))
    forced = {node["DefElem"]["defname"]: _columns_of(node) for node in nodes if node["DefElem"]["defname"] in _FORCING}
    options = options_of([node for node in nodes if node["DefElem"]["defname"] not in _FORCING], _OPTIONS, "COPY")
    if len(options) + len(forced) < len(nodes):
        raise SyntaxFailure("conflicting or redundant options", position=location_of(nodes))
    kind = _KINDS.get(options.get("format", "text").lower())
    is_true(options.pop("freeze", "off"), "FREEZE")  # no effect: rows need no freezing here
    if kind is None:
        raise InvalidParameterValue(f'COPY format "{options["format"]}" not recognized', position=location_of(nodes))
    common = {"format", "encoding"} if kind == "jsonl" and is_read else {"format"}
    if kind in ("jsonl", "parquet", "arrow", "binary") and (others := options.keys() - common):
        raise InvalidParameterValue(f"COPY {min(others).upper()} goes with the formats text and csv")
    is_csv = kind == "csv"
    if not is_csv and options.keys() & {"quote", "escape"}:
        raise InvalidParameterValue("COPY QUOTE and ESCAPE go with the format csv")
    for name in forced:
        if not is_csv:
            raise FeatureNotSupported(f"COPY {name.upper()} with another format than csv")
        if is_read == (name == "force_quote"):
            raise FeatureNotSupported(f"COPY {'FROM' if is_read else 'TO'} with {name.upper()}")
    file_format = FileFormat(
        kind,
        options.get("delimiter", "," if is_csv else "\t"),
        options.get("null", "" if is_csv else "\\N"),
        options.get("quote", '"'),
    )
    escape = options.get("escape", file_format.quote)
    for what, text in (("delimiter", file_format.delimiter), ("quote", file_format.quote), ("escape", escape)):
        if len(text) != 1 or text in "\r\n" or ord(text) > 127:
            raise InvalidParameterValue(f"COPY {what} must be a single one-byte character")
    if file_format.delimiter == file_format.quote and is_csv:
        raise InvalidParameterValue("COPY delimiter and quote must be different")
    if not is_csv and file_format.delimiter in "\\.abcdefghijklmnopqrstuvwxyz0123456789":
        raise InvalidParameterValue(f'COPY delimiter cannot be "{file_format.delimiter}"')
    if file_format.delimiter in file_format.null or "\n" in file_format.null or "\r" in file_format.null:
        raise InvalidParameterValue("COPY null representation cannot hold the delimiter or a line break")
    header = options.get("header", "off")
    matches = header.lower() == "match"
    encoding = encoding_named(options["encoding"]) if "encoding" in options else encoding
    return FileFormat(
        kind,
        file_format.delimiter,
        file_format.null,
        file_format.quote,
        matches or is_true(header, "HEADER"),
        matches,
        encoding,
        escape != file_format.quote,
        escape,
        force_quote=forced.get("force_quote", ()),
        force_null=forced.get("force_null", ()),
        force_not_null=forced.get("force_not_null", ()),
        doubles_quotes=escape == file_format.quote,
    )


def _columns_of(node: pg.Node) -> tuple[str, ...]:
    """Returns the columns that an option names, or *."""
    argument = node["DefElem"].get("arg", {})
    if "A_Star" in argument:
        return ("*",)
    if "List" not in argument:
        raise InvalidParameterValue(
            f'argument to option "{node["DefElem"]["defname"]}" must be a list of column names',
            position=location_of(node),
        )
    return tuple(map(text_of, argument["List"]["items"]))
