# Made by docs/make_plugin.py.
"""The database as PostgreSQL's clients see it: oids, binary formats, the system's tables, SQL for a protocol."""

from phantomdb.core.context import POSTGRESQL_VERSION
from phantomdb.core.catalog.system.oids import ARRAY, TYPE, id_of, oid
from phantomdb.core.catalog.system.types import TYPES, VOID_OID, type_modifier, type_row
from phantomdb.core.support.encodings import decoded, encoded
from phantomdb.core.catalog.system.binary_values import binary_reader, binary_writer
from phantomdb.core.types.containers import shown_oid, shown_type
from phantomdb.core.catalog.system import find as find_system_table
from phantomdb.core.catalog.extensions import (
    ALWAYS_THERE,
    EXTENSION_OF,
    EXTENSION_OF_CLASS,
    EXTENSION_OF_TYPE,
    EXTENSIONS,
    extension_used_by,
    extensions_with_function,
    schemas_of_extensions,
)
from phantomdb.core.catalog.system.lookup import catalog as current_catalog, name_of, schema_prefix, with_schema
from phantomdb.core.catalog.system.members import IndexEntry
from phantomdb.core.catalog.system.objects import directory
from phantomdb.core.catalog.system.table import CTID, XMIN, held_as
from phantomdb.frontends.sql.statements import (
    Columns,
    CopyStream,
    Cursor,
    Description,
    PreparedStatement,
    Shortcut,
    Statement,
    Statements,
)

__all__ = [
    "ALWAYS_THERE",
    "ARRAY",
    "CTID",
    "EXTENSIONS",
    "EXTENSION_OF",
    "EXTENSION_OF_CLASS",
    "EXTENSION_OF_TYPE",
    "POSTGRESQL_VERSION",
    "TYPE",
    "TYPES",
    "VOID_OID",
    "XMIN",
    "Columns",
    "CopyStream",
    "Cursor",
    "Description",
    "IndexEntry",
    "PreparedStatement",
    "Shortcut",
    "Statement",
    "Statements",
    "binary_reader",
    "binary_writer",
    "current_catalog",
    "decoded",
    "directory",
    "encoded",
    "extension_used_by",
    "extensions_with_function",
    "find_system_table",
    "held_as",
    "id_of",
    "name_of",
    "oid",
    "schema_prefix",
    "schemas_of_extensions",
    "shown_oid",
    "shown_type",
    "type_modifier",
    "type_row",
    "with_schema",
]
