"""Changes of definitions, as functions from catalog to catalog. `Session.define` commits one."""

from phantomdb.plugin._names import publish

__all__, __getattr__ = publish(
    globals(),
    {
        "phantomdb.core.catalog.work": """
        BuildIndex, Change, DropRange, EndAtCommit, RebindView, RowWork, TransferRows, ValidateCheck,
        ValidateForeignKey""",
        "phantomdb.core.catalog.definition": """
        ColumnDefinition, SequenceDefinition, TableDefinition, ViewDefinition, alter_sequence, collection,
        create_database, create_schema, create_sequence, create_table, create_view,
        install_extension, note_extension, rename_view_column, views_over, with_sequence_type""",
        "phantomdb.core.catalog.dependencies": "require_cascade",
        "phantomdb.core.catalog.kinds.dropping": "drop_objects",
        "phantomdb.core.catalog.kinds.renaming": """
        move_object, rename_object, replace_object, replace_object as replace_type""",
        "phantomdb.core.catalog.kinds.released": """
        drop_composite, drop_database, drop_domain, drop_enumeration, drop_function, drop_relations, drop_schema,
        drop_sequence_users, drop_with_rows, move_relation, rename_relation, rename_schema""",
        "phantomdb.core.catalog.sequence_users": "with_sequence_renamed",
        "phantomdb.core.catalog.row_types": "with_row_types_followed",
        "phantomdb.core.catalog.alteration": """
        add_column, add_identity, change_type, drop_column, drop_expression, drop_identity, drop_not_null,
        identity_column, rename_column, set_column, set_comment, set_default, set_not_null, set_validator""",
        "phantomdb.core.catalog.constraints": """
        SELF, CheckDefinition, ConstraintDefinition, ForeignKeyDefinition, IndexDefinition, KeyDefinition,
        ReferenceDefinition, add_constraint, add_key_by_index, columns_named, create_index, drop_constraint, drop_index,
        rename_constraint, rename_index, require_same_life, set_expiry, set_index_state, set_validity""",
        "phantomdb.core.catalog.domains": """
        add_check as add_domain_check, create_domain, drop_check as drop_domain_check,
        drop_not_null as drop_domain_not_null, rename_check as rename_domain_check,
        set_not_null as set_domain_not_null, users as columns_of_domain,
        set_default as set_domain_default, validate as validate_domain, with_domain_checks, without_domain_checks""",
        "phantomdb.core.catalog.collations": "built_in_collation, create_collation, locale_of_system",
        "phantomdb.core.plans.collations": "declared_with",
        "phantomdb.core.catalog.enumerations": "add_label, create_enumeration, rename_label",
        "phantomdb.core.catalog.composites": "convert_column",
        "phantomdb.core.catalog.triggers": """
        create_trigger, drop_trigger, enable_all_triggers, enable_triggers, rename_trigger""",
        "phantomdb.core.catalog.policies": "with_conditions, without_policies",
        "phantomdb.core.catalog.partitions.definition": """
        altered, attach, declarations_of, detach, drop as drop_partition, emptied, in_step, inherited_triggers,
        require_free_column, require_key, require_same_types, with_table_for""",
        "phantomdb.core.catalog.ranges": "create_range, type_of_range",
        "phantomdb.core.catalog.collections": "create_pipeline_view, replace_index, set_cap, set_validation",
        "phantomdb.core.catalog.templates": "copy_database",
        "phantomdb.core.catalog.spreading": "set_spread",
    },
)
