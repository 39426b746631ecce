"""information_schema: a selection of the SQL standard's optional features. A test tries each of them."""

from __future__ import annotations

from collections.abc import Iterator

from phantomdb.frontends.sql.system.information.tables import yes
from phantomdb.frontends.sql.system.table import Row, VirtualContext, table

_SUPPORTED = {
    "F032": "CASCADE drop behavior",
    "F033": "ALTER TABLE statement: DROP COLUMN clause",
    "F053": "OVERLAPS predicate",
    "F191": "Referential delete actions",
    "F200": "TRUNCATE TABLE statement",
    "F202": "TRUNCATE TABLE: identity column restart option",
    "F222": "INSERT statement: DEFAULT VALUES clause",
    "F292": "UNIQUE null treatment",
    "F302": "INTERSECT table operator",
    "F304": "EXCEPT ALL table operator",
    "F312": "MERGE statement",
    "F382": "Alter column data type",
    "F591": "Derived tables",
    "F701": "Referential update actions",
    "F867": "FETCH FIRST clause: WITH TIES option",
    "S098": "ARRAY_AGG",
    "T031": "BOOLEAN data type",
    "T071": "BIGINT data type",
    "T131": "Recursive query",
    "T141": "SIMILAR predicate",
    "T151": "DISTINCT predicate",
    "T171": "LIKE clause in table definition",
    "T174": "Identity columns",
    "T271": "Savepoints",
    "T431": "Extended grouping capabilities",
    "T491": "LATERAL derived table",
    "T613": "Sampling",
}
_REFUSED = {"F521": "Assertions", "X010": "XML type"}


@table(
    "information_schema.sql_features",
    """feature_id text, feature_name text, sub_feature_id text=, sub_feature_name text=, is_supported text,
    is_verified_by text, comments text=""",
)
def _features(_context: VirtualContext) -> Iterator[Row]:
    for code, name in sorted((_SUPPORTED | _REFUSED).items()):
        yield {"feature_id": code, "feature_name": name, "is_supported": yes(code in _SUPPORTED)}
