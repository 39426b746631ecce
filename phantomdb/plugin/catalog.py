"""The catalog and its objects, and what can be asked of them. Nothing here changes anything."""

from phantomdb.plugin._names import publish

__all__, __getattr__ = publish(
    globals(),
    {
        "phantomdb.core.catalog.catalog": "Catalog, Relation, relation_named",
        "phantomdb.core.catalog.domain_values": "has_domains_inside, require_domains, within_domains",
        "phantomdb.core.catalog.objects": """
        DEFAULT_SCHEMA, FLEXIBLE_FIELDS, FLEXIBLE_KEY, OLD, OPERATION, ROW_ID, TEMPORARY_SCHEMA, VALUE_ID, Action,
        Bound, CatalogObject, Owned, RoleSetting,
        Check, Column, ColumnStatistics, Database, DefaultGrant, Domain, ForeignKey, Function,
        FunctionParameter, Grant, Index, IndexColumn, IndexState, Partitioning, Place, Policy, Schema, Securable,
        Sequence, StoredExpression, Table, Trigger, View,
        Aggregate, Extension, SchemaObject, Support, Transition, SYSTEM_SCHEMA_ID, Cap, PipelineView""",
        "phantomdb.core.storage.limits": "FORMAT_OF_TYPES",
        "phantomdb.core.catalog.kinds": "KINDS, TYPE_CLASSES",
        "phantomdb.core.catalog.signatures": "Signature, current_type, instance_of, leading_arguments, signature_of",
        "phantomdb.core.catalog.references": "Relation as Reference, all_relations, is_unique",
        "phantomdb.core.catalog.dependencies": "columns_of, index_columns_of, parts as parts_of, tables_of",
        "phantomdb.core.catalog.views": "ShownRows, is_updatable, shown_rows, view_below, with_default",
        "phantomdb.core.catalog.composites": "columns_with, composite_of, obstacle_to_storing",
        "phantomdb.core.catalog.functions": "calls as calls_function, user_of_temporary",
        "phantomdb.core.catalog.triggers": "table_for, uses_column",
        "phantomdb.core.catalog.policies": "conditions_of",
        "phantomdb.core.catalog.partitions.tree": "descendants, partition_of, partitioning_of, root_of",
        "phantomdb.core.catalog.partitions.bounds": """
        DEFAULT as DEFAULT_BOUND, MAXVALUE, MINVALUE, condition_of as partition_condition""",
        "phantomdb.core.catalog.partitions.shown": "as_table",
        "phantomdb.core.catalog.names": """
        MAX_NAME_BYTES, checked as checked_name, constraint_names, for_relation as name_for_relation,
        index_columns as index_column_names""",
    },
)
