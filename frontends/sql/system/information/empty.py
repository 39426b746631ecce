"""information_schema: views that are always empty, since nobody can create such objects here."""

from __future__ import annotations

from phantomdb.frontends.sql.system.table import empty

for _name, _definition in {
    "column_options": """table_catalog name, table_schema name, table_name name, column_name name, option_name name,
        option_value text""",
    "foreign_data_wrapper_options": """foreign_data_wrapper_catalog name, foreign_data_wrapper_name name, option_name
        name, option_value text""",
    "foreign_data_wrappers": """foreign_data_wrapper_catalog name, foreign_data_wrapper_name name,
        authorization_identifier name, library_name text, foreign_data_wrapper_language text""",
    "foreign_server_options": """foreign_server_catalog name, foreign_server_name name, option_name name, option_value
        text""",
    "foreign_servers": """foreign_server_catalog name, foreign_server_name name, foreign_data_wrapper_catalog name,
        foreign_data_wrapper_name name, foreign_server_type text, foreign_server_version text, authorization_identifier
        name""",
    "foreign_table_options": """foreign_table_catalog name, foreign_table_schema name, foreign_table_name name,
        option_name name, option_value text""",
    "foreign_tables": """foreign_table_catalog name, foreign_table_schema name, foreign_table_name name,
        foreign_server_catalog name, foreign_server_name name""",
    "transforms": """udt_catalog name, udt_schema name, udt_name name, specific_catalog name, specific_schema name,
        specific_name name, group_name name, transform_type text""",
    "user_mapping_options": """authorization_identifier name, foreign_server_catalog name, foreign_server_name name,
        option_name name, option_value text""",
    "user_mappings": """authorization_identifier name, foreign_server_catalog name, foreign_server_name name""",
}.items():
    empty(f"information_schema.{_name}", _definition)
