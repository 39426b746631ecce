"""The database as PostgreSQL's clients see it: oids, binary formats, the system's tables, SQL for a protocol."""

from phantomdb.plugin._names import publish

__all__, __getattr__ = publish(
    globals(),
    {
        "phantomdb.core.context": "POSTGRESQL_VERSION",
        "phantomdb.core.catalog.system.oids": "ARRAY, TYPE, id_of, oid",
        "phantomdb.core.catalog.system.types": "TYPES, VOID_OID, type_modifier, type_row",
        "phantomdb.core.support.encodings": "decoded, encoded",
        "phantomdb.core.catalog.system.binary_values": "binary_reader, binary_writer",
        "phantomdb.core.types.containers": "shown_oid, shown_type",
        "phantomdb.core.catalog.system": "find as find_system_table",
        "phantomdb.core.catalog.extensions": """
        ALWAYS_THERE, EXTENSION_OF, EXTENSION_OF_CLASS, EXTENSION_OF_TYPE, EXTENSIONS, extension_used_by,
        extensions_with_function, schemas_of_extensions""",
        "phantomdb.core.catalog.system.lookup": "catalog as current_catalog, name_of, schema_prefix, with_schema",
        "phantomdb.core.catalog.system.members": "IndexEntry",
        "phantomdb.core.catalog.system.objects": "directory",
        "phantomdb.core.catalog.system.table": "CTID, XMIN, held_as",
        "phantomdb.frontends.sql.statements": """
        Columns, CopyStream, Cursor, Description, PreparedStatement, Shortcut, Statement, Statements""",
    },
)
