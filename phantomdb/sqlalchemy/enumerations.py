"""A generic sa.Enum as a native enum, whose type the migrations of Alembic need not manage.

Alembic writes no CREATE TYPE for a new column, no USING for a changed one, and no DROP TYPE in a downgrade. So here
such statements create the type unless it exists with all these labels, and convert a column by its texts.
postgresql.ENUM behaves exactly as on PostgreSQL.
"""

from __future__ import annotations

from copy import copy
from typing import Any

from sqlalchemy import literal, types
from sqlalchemy.dialects.postgresql import ENUM, CreateEnumType
from sqlalchemy.dialects.postgresql.base import PGDDLCompiler


class GenericEnum(ENUM):
    """What the dialect makes of an sa.Enum."""


class EnumCompiler(PGDDLCompiler):
    def visit_create_enum_type(self, create: CreateEnumType, **options: object) -> str:
        statement = str(super().visit_create_enum_type(create, **options))  # type: ignore[no-untyped-call]
        type_: object = create.element
        if not isinstance(type_, GenericEnum):
            return statement
        name = "'{}'".format(self.type_compiler.process(type_).replace("'", "''"))
        labels = ", ".join(self.sql_compiler.process(literal(label), literal_binds=True) for label in type_.enums)
        present = f"SELECT array_agg(enumlabel::text) FROM pg_catalog.pg_enum WHERE enumtypid = to_regtype({name})"
        body = f"BEGIN IF (({present}) @> ARRAY[{labels}]::text[]) IS NOT TRUE THEN {statement}; END IF; END"
        return "DO '{}'".format(body.replace("'", "''"))

    def process(self, obj: Any, **options: object) -> str:
        """Alembic's AddColumn and PostgresqlColumnType are known by their names, since it may not be installed."""
        kind = type(obj).__name__
        declared = obj.column.type if kind == "AddColumn" else obj.type_ if kind == "PostgresqlColumnType" else None
        if declared is None or (enum := self._enum_in(declared)) is None:
            return super().process(obj, **options)
        if kind == "PostgresqlColumnType" and not obj.using:
            obj = copy(obj)
            obj.using = f"{self.preparer.quote(obj.column_name)}::text::{self.type_compiler.process(declared)}"
        return f"{self.visit_create_enum_type(CreateEnumType(enum))};\n{super().process(obj, **options)}"

    def _enum_in(self, declared: types.TypeEngine[object]) -> GenericEnum | None:
        type_: object = declared.dialect_impl(self.dialect)
        if isinstance(type_, types.TypeDecorator):
            return self._enum_in(type_.impl_instance)
        if isinstance(type_, types.ARRAY):
            return self._enum_in(type_.item_type)
        return type_ if isinstance(type_, GenericEnum) and type_.create_type else None
