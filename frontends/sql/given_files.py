"""The data that comes with a statement: data frames as parameters, and the files of a client.

    SELECT * FROM ? AS sale      with a frame      ->      SELECT * FROM read_file(?) AS sale      with FRAME_PATH + "0"

So a frame takes the way of a file. In the same process the path leads to the frame itself; a client uploads the frame
as Arrow under that path.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any

from phantomdb.frontends.sql.parameters import Parameters
from phantomdb.frontends.sql.syntax.extensions import placeholders
from phantomdb.frontends.sql.syntax.parse import Statement, names_of, nodes_in, split
from phantomdb.query.errors import FeatureNotSupported, SyntaxFailure

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

READERS = {"read_file": None, "read_csv": "csv", "read_json": "jsonl", "read_parquet": "parquet"}  # and their formats
FRAME_PATH = "<frame> "

# Set while a text runs: (path, whether it is read) -> the file, if the client has sent or expects that one, or a frame.
client_files: ContextVar[Callable[[str, bool], Any] | None] = ContextVar("client_files", default=None)


def with_frames(text: str, parameters: Parameters) -> tuple[str, Parameters, dict[str, object]] | None:
    """Returns (text, parameters, frames by their paths), if a parameter in the place of a table is a frame. None
    otherwise: in the place of a value, an Arrow table is JSON."""
    items = parameters.items() if isinstance(parameters, Mapping) else enumerate(parameters)
    frames = {key: value for key, value in items if is_frame(value)}
    if not frames or _is_valid(text):
        return None
    data = text.encode()
    for start, stop, key in reversed(placeholders(text)):
        if key in frames:
            data = b"%s read_file(%s)%s" % (data[:start], data[start:stop], data[stop:])
    paths = {key: f"{FRAME_PATH}{key}" for key in frames}
    others: Parameters = (
        {key: paths.get(key, value) for key, value in parameters.items()}
        if isinstance(parameters, Mapping)
        else [paths.get(key, value) for key, value in enumerate(parameters)]
    )
    return data.decode(), others, {paths[key]: frame for key, frame in frames.items()}


def is_frame(value: object) -> bool:
    kind = type(value)
    return hasattr(kind, "__arrow_c_stream__") or kind.__name__ == "DataFrame"


def _is_valid(text: str) -> bool:
    try:
        for statement in split(text):
            statement.require_syntax()
    except SyntaxFailure:
        return False
    return True


def read_paths(text: str, parameters: Parameters) -> list[str]:
    """Returns the paths that read_file() and its like get as constants or parameters: for a client, those of its own
    files. May raise SyntaxFailure or FeatureNotSupported."""
    return list(dict.fromkeys(path for statement in split(text) for path in paths_read_by(statement, parameters)))


def paths_read_by(statement: Statement, parameters: Parameters) -> list[str]:
    """Returns what read_paths() does, for one statement."""
    values: Mapping[Any, Any] = parameters if isinstance(parameters, Mapping) else dict(enumerate(parameters))
    paths = []
    for argument in _first_arguments(statement.node):
        if statement.word == "PREPARE" and ("ParamRef" in argument or "A_Const" in argument):
            raise not_sent("PREPARE", "run the query itself")
        if "ParamRef" in argument:
            paths.append(values.get(statement.parameters[argument["ParamRef"]["number"] - 1]))
        else:
            paths.append(argument.get("A_Const", {}).get("sval", {}).get("sval"))
    return [path for path in paths if isinstance(path, str)]


def not_sent(way: str, instead: str) -> FeatureNotSupported:
    """Returns the error where a client cannot send its files along. The server would read its own files of these
    names."""
    return FeatureNotSupported(f"over a connection, {way} cannot read the program's files or frames; {instead}")


def _first_arguments(tree: pg.Node) -> list[pg.Node]:
    calls = [node["FuncCall"] for node in nodes_in(tree) if "FuncCall" in node]
    return [call["args"][0] for call in reversed(calls) if "args" in call and names_of(call["funcname"])[-1] in READERS]
