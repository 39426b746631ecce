# Made by docs/make_plugin.py.
# ruff: noqa: I001
"""Changes of definitions, as functions from catalog to catalog. `Session.define` commits one."""
from phantomdb.core.catalog.work import (
    BuildIndex, Change, DropRange, EndAtCommit, RebindView, RowWork, TransferRows, ValidateCheck, ValidateForeignKey)
from phantomdb.core.catalog.definition import (
    ColumnDefinition, SequenceDefinition, TableDefinition, ViewDefinition, alter_sequence, collection, create_database,
    create_schema, create_sequence, create_table, create_view, drop_database, drop_schema, move_relation,
    rename_relation, rename_schema, rename_view_column, views_over, with_sequence_type)
from phantomdb.core.catalog.dependencies import drop_relations
from phantomdb.core.catalog.alteration import (
    add_column, add_identity, change_type, drop_column, drop_expression, drop_identity, drop_not_null, identity_column,
    rename_column, set_column, set_comment, set_default, set_not_null, set_validator)
from phantomdb.core.catalog.constraints import (
    SELF, CheckDefinition, ConstraintDefinition, ForeignKeyDefinition, IndexDefinition, KeyDefinition,
    ReferenceDefinition, add_constraint, add_key_by_index, columns_named, create_index, drop_constraint, drop_index,
    rename_constraint, rename_index, require_same_life, set_expiry, set_index_state, set_validity)
from phantomdb.core.catalog.domains import (
    add_check as add_domain_check, create_domain, drop_check as drop_domain_check, drop_domain,
    set_default as set_domain_default, validate as validate_domain, with_domain_checks, without_domain_checks)
from phantomdb.core.catalog.enumerations import add_label, create_enumeration, rename_label, replace_type
from phantomdb.core.catalog.composites import convert_column
from phantomdb.core.catalog.functions import drop_composite, drop_enumeration, drop_function, drop_with_rows
from phantomdb.core.catalog.triggers import create_trigger, drop_trigger, enable_triggers, rename_trigger
from phantomdb.core.catalog.policies import with_conditions, without_policies
from phantomdb.core.catalog.partitions.definition import (
    altered, attach, declarations_of, detach, drop as drop_partition, emptied, in_step, inherited_triggers,
    require_free_column, require_key, require_same_types, with_table_for)
from phantomdb.core.catalog.spreading import set_spread

__all__ = [
    "SELF", "BuildIndex", "Change", "CheckDefinition", "ColumnDefinition", "ConstraintDefinition", "DropRange",
    "EndAtCommit", "ForeignKeyDefinition", "IndexDefinition", "KeyDefinition", "RebindView", "ReferenceDefinition",
    "RowWork", "SequenceDefinition", "TableDefinition", "TransferRows", "ValidateCheck", "ValidateForeignKey",
    "ViewDefinition", "add_column", "add_constraint", "add_domain_check", "add_identity", "add_key_by_index",
    "add_label", "alter_sequence", "altered", "attach", "change_type", "collection", "columns_named", "convert_column",
    "create_database", "create_domain", "create_enumeration", "create_index", "create_schema", "create_sequence",
    "create_table", "create_trigger", "create_view", "declarations_of", "detach", "drop_column", "drop_composite",
    "drop_constraint", "drop_database", "drop_domain", "drop_domain_check", "drop_enumeration", "drop_expression",
    "drop_function", "drop_identity", "drop_index", "drop_not_null", "drop_partition", "drop_relations", "drop_schema",
    "drop_trigger", "drop_with_rows", "emptied", "enable_triggers", "identity_column", "in_step", "inherited_triggers",
    "move_relation", "rename_column", "rename_constraint", "rename_index", "rename_label", "rename_relation",
    "rename_schema", "rename_trigger", "rename_view_column", "replace_type", "require_free_column", "require_key",
    "require_same_life", "require_same_types", "set_column", "set_comment", "set_default", "set_domain_default",
    "set_expiry", "set_index_state", "set_not_null", "set_spread", "set_validator", "set_validity", "validate_domain",
    "views_over", "with_conditions", "with_domain_checks", "with_sequence_type", "with_table_for",
    "without_domain_checks", "without_policies"]
