"""What a client gets of a value with the character U+0000, in the text format.

pg_dump and psql would cut the value without a word, so they get an error. Most drivers go by its length, and programs
read such values with them. Those get it whole, with a warning for the few that do not.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.frontends.postgres.messages import notice_response
from phantomdb.frontends.sql.statements import Cursor
from phantomdb.query.state.notices import Notice
from phantomdb.query.wire.nul_characters import holds_nul, nul_error

if TYPE_CHECKING:
    from phantomdb.frontends.sql.statements import Columns
    from phantomdb.query.sessions.session import Session

_DUMP_CURSOR = "_pg_dump_cursor"  # by which --inserts reads a table


def is_dump(session: Session) -> bool:
    """Whether the client is pg_dump or pg_dumpall. The first turns this setting off, whatever its name is."""
    values = session.settings.values
    return values.get("synchronize_seqscans") == "off" or values.get("application_name") == "pg_dumpall"


def warning_for(session: Session, columns: Columns, encoding: str, row: tuple[object, ...], column: int) -> bytes:
    """Returns the NoticeResponse for a value, or nothing if it is sound. Raises CharacterNotInRepertoire."""
    if not holds_nul(row[column], columns[1][column]):
        return b""
    cursor = session.cursors.get(_DUMP_CURSOR)
    table = cursor.text.rpartition(" ONLY ")[2] if isinstance(cursor, Cursor) else ""
    error = nul_error(*columns, row, column, table)
    if is_dump(session) or session.settings.values.get("application_name") == "psql":
        raise error
    return notice_response(Notice(str(error), "WARNING", "01000", error.detail), encoding)
