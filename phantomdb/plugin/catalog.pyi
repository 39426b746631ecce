# Made by docs/make_plugin.py.
# ruff: noqa: I001
"""The catalog and its objects, and what can be asked of them. Nothing here changes anything."""
from phantomdb.core.catalog.catalog import Catalog, Relation, relation_named
from phantomdb.core.catalog.objects import (
    DEFAULT_SCHEMA, FLEXIBLE_FIELDS, FLEXIBLE_KEY, OLD, OPERATION, ROW_ID, TEMPORARY_SCHEMA, VALUE_ID, Action, Bound,
    CatalogObject, Check, Column, ColumnStatistics, Database, DefaultGrant, Domain, ForeignKey, Function,
    FunctionParameter, Grant, Index, IndexColumn, IndexState, Partitioning, Place, Policy, Schema, Securable, Sequence,
    StoredExpression, Table, Trigger, View)
from phantomdb.core.catalog.signatures import Signature, current_type, leading_arguments, signature_of
from phantomdb.core.catalog.references import Relation as Reference, all_relations, is_unique
from phantomdb.core.catalog.dependencies import columns_of, index_columns_of, parts as parts_of, tables_of
from phantomdb.core.catalog.views import ShownRows, is_updatable, shown_rows, view_below
from phantomdb.core.catalog.composites import columns_with, composite_of, obstacle_to_storing
from phantomdb.core.catalog.functions import calls as calls_function, user_of_temporary
from phantomdb.core.catalog.triggers import uses_column
from phantomdb.core.catalog.policies import conditions_of
from phantomdb.core.catalog.partitions.tree import descendants, partition_of, partitioning_of, root_of
from phantomdb.core.catalog.partitions.bounds import (
    DEFAULT as DEFAULT_BOUND, MAXVALUE, MINVALUE, condition_of as partition_condition)
from phantomdb.core.catalog.partitions.shown import as_table
from phantomdb.core.catalog.names import (
    MAX_NAME_BYTES, checked as checked_name, constraint_names, for_relation as name_for_relation,
    index_columns as index_column_names)

__all__ = [
    "DEFAULT_BOUND", "DEFAULT_SCHEMA", "FLEXIBLE_FIELDS", "FLEXIBLE_KEY", "MAXVALUE", "MAX_NAME_BYTES", "MINVALUE",
    "OLD", "OPERATION", "ROW_ID", "TEMPORARY_SCHEMA", "VALUE_ID", "Action", "Bound", "Catalog", "CatalogObject",
    "Check", "Column", "ColumnStatistics", "Database", "DefaultGrant", "Domain", "ForeignKey", "Function",
    "FunctionParameter", "Grant", "Index", "IndexColumn", "IndexState", "Partitioning", "Place", "Policy", "Reference",
    "Relation", "Schema", "Securable", "Sequence", "ShownRows", "Signature", "StoredExpression", "Table", "Trigger",
    "View", "all_relations", "as_table", "calls_function", "checked_name", "columns_of", "columns_with",
    "composite_of", "conditions_of", "constraint_names", "current_type", "descendants", "index_column_names",
    "index_columns_of", "is_unique", "is_updatable", "leading_arguments", "name_for_relation", "obstacle_to_storing",
    "partition_condition", "partition_of", "partitioning_of", "parts_of", "relation_named", "root_of", "shown_rows",
    "signature_of", "tables_of", "user_of_temporary", "uses_column", "view_below"]
