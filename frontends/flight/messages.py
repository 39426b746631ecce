"""The messages of Arrow Flight SQL, which pyarrow does not have, and the headers that PhantomDB adds to it.

    data = pack("CommandStatementQuery", query="SELECT 1")
    name, command = unpack(data)

Names and numbers are those of the specification, FlightSql.proto of Apache Arrow. Enumerations are integers here.
"""

from __future__ import annotations

from typing import Any

from google.protobuf import any_pb2, descriptor_pb2, descriptor_pool, message_factory
from google.protobuf.message import DecodeError

from phantomdb.core.errors import InvalidArgument
from phantomdb.query.errors import FeatureNotSupported

Message = Any  # protobuf makes the classes at run time
DATABASE, PARTITIONS, LEASE_S, ROWS = (f"phantomdb-{name}" for name in ("database", "partitions", "lease-s", "rows"))
COMMIT, ROLLBACK = 1, 2  # ActionEndTransactionRequest.action
CREATE_MISSING = 1  # TableDefinitionOptions.if_not_exist
FAIL, APPEND, REPLACE = 1, 2, 3  # TableDefinitionOptions.if_exists

_PACKAGE = "arrow.flight.protocol.sql"
_STATEMENT, _HANDLE = "string query, bytes transaction_id", "bytes prepared_statement_handle"
_TABLE = "string catalog, string db_schema, string table"
# Fields are numbered from 1 in their order, unless they have a number. "[]" marks those that repeat.
_MESSAGES = {
    "ActionBeginTransactionRequest": "",
    "ActionBeginTransactionResult": "bytes transaction_id",
    "ActionClosePreparedStatementRequest": _HANDLE,
    "ActionCreatePreparedStatementRequest": _STATEMENT,
    "ActionCreatePreparedStatementResult": f"{_HANDLE}, bytes dataset_schema, bytes parameter_schema",
    "ActionEndTransactionRequest": "bytes transaction_id, int32 action",
    "CloseSessionResult": "int32 status",
    "CommandGetCatalogs": "",
    "CommandGetCrossReference": "string pk_catalog, string pk_db_schema, string pk_table, "
    "string fk_catalog, string fk_db_schema, string fk_table",
    "CommandGetDbSchemas": "string catalog, string db_schema_filter_pattern",
    "CommandGetExportedKeys": _TABLE,
    "CommandGetImportedKeys": _TABLE,
    "CommandGetPrimaryKeys": _TABLE,
    "CommandGetSqlInfo": "uint32[] info",
    "CommandGetTableTypes": "",
    "CommandGetTables": "string catalog, string db_schema_filter_pattern, string table_name_filter_pattern, "
    "string[] table_types, bool include_schema",
    "CommandPreparedStatementQuery": _HANDLE,
    "CommandPreparedStatementUpdate": _HANDLE,
    "CommandStatementIngest": "TableDefinitionOptions table_definition_options, string table, string schema, "
    "string catalog, bool temporary, bytes transaction_id, Option[] options=1000",
    "CommandStatementQuery": _STATEMENT,
    "CommandStatementUpdate": _STATEMENT,
    "DoPutPreparedStatementResult": _HANDLE,
    "DoPutUpdateResult": "int64 record_count",
    "Option": "string key, string value",
    "TableDefinitionOptions": "int32 if_not_exist, int32 if_exists",
    "TicketStatementQuery": "bytes statement_handle",
}


def _classes() -> dict[str, Any]:
    """They are declared as proto2, in which every field knows whether it was sent. The bytes are the same."""
    kinds = descriptor_pb2.FieldDescriptorProto
    file = descriptor_pb2.FileDescriptorProto(name="flight_sql.proto", package=_PACKAGE)
    for name, fields in _MESSAGES.items():
        declared = file.message_type.add(name=name)
        for position, field in enumerate(filter(None, fields.split(", ")), 1):
            kind, label, *number = field.replace("=", " ").split()
            added = declared.field.add(
                name=label,
                number=int(number[0]) if number else position,
                label=kinds.LABEL_REPEATED if kind.endswith("[]") else kinds.LABEL_OPTIONAL,
            )
            if (kind := kind.removesuffix("[]")) in _MESSAGES:
                added.type, added.type_name = kinds.TYPE_MESSAGE, f".{_PACKAGE}.{kind}"
            else:
                added.type = getattr(kinds, f"TYPE_{kind.upper()}")
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return {
        name: message_factory.GetMessageClass(pool.FindMessageTypeByName(f"{_PACKAGE}.{name}")) for name in _MESSAGES
    }


_CLASSES = _classes()


def encode(name: str, **fields: object) -> bytes:
    """A message without its name, as the answers to DoPut are."""
    return bytes(_CLASSES[name](**fields).SerializeToString())


def pack(name: str, **fields: object) -> bytes:
    """A message with its name."""
    named = any_pb2.Any(type_url=f"type.googleapis.com/{_PACKAGE}.{name}", value=encode(name, **fields))
    return bytes(named.SerializeToString())


def decode(name: str, data: bytes) -> Message:
    """Raises InvalidArgument, and FeatureNotSupported if the name is unknown."""
    if name not in _CLASSES:
        raise FeatureNotSupported(f"{name[:100]} of Flight SQL is not supported")
    try:
        message = _CLASSES[name].FromString(data)
    except (DecodeError, UnicodeError):
        raise InvalidArgument(f"this is no {name} of Flight SQL") from None
    if any(field.type == field.TYPE_STRING and isinstance(value, bytes) for field, value in message.ListFields()):
        raise InvalidArgument(f"a text in {name} is not UTF-8")
    return message


def unpack(data: bytes) -> tuple[str, Message]:
    """Raises as decode()."""
    try:
        named = any_pb2.Any.FromString(data)
    except (DecodeError, UnicodeError):
        named = any_pb2.Any()
    _, found, name = named.type_url.partition(f"/{_PACKAGE}.")
    if not found:
        raise InvalidArgument("this is no message of Flight SQL; use a client of it, such as adbc_driver_flightsql")
    return name, decode(name, named.value)
