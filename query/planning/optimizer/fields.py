"""Fields of a stored document become columns of its scan, which reads them without the rest of the document."""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.query.planning.optimizer.walks import with_plan
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import outputs, transform, walk


def read_fields(query: plan.Query) -> plan.Query:
    """Adds a column to the scan for each path and type that the query reads."""
    parts = list(walk(query.plan))
    stored = {
        item.column.id: item.source
        for node in parts
        if isinstance(node, plan.Scan)
        for item in node.columns
        if isinstance(item.source, int)
    }
    wanted: dict[int, dict[plan.Field, plan.Column]] = {}
    for part in parts:
        if isinstance(part, plan.Field) and isinstance(part.document, plan.Column) and part.document.id in stored:
            of_document = wanted.setdefault(part.document.id, {})
            if part not in of_document:
                of_document[part] = plan.extra_column(part.type, ".".join(part.path) or part.document.name)
    for node in parts:  # beyond these nodes the document is used as a whole
        if isinstance(node, (plan.Distinct, plan.SetOperation, plan.Project, plan.Aggregate)):
            for column in outputs(node):
                wanted.pop(column.id, None)
        elif isinstance(node, plan.With):
            for table in node.tables:
                for column in (*table.outputs, *table.recursive_outputs):
                    wanted.pop(column.id, None)
    if not wanted:
        return query
    columns = {field: column for of_document in wanted.values() for field, column in of_document.items()}

    def changed(part: object) -> object:
        if isinstance(part, plan.Field):
            return columns.get(part, part)
        if isinstance(part, plan.Scan):
            more = [
                plan.ScanColumn(column, plan.FieldSource(item.stored, field.path, field.type, field.reading))
                for item in part.columns
                for field, column in wanted.get(item.column.id, {}).items()
            ]
            return replace(part, columns=(*part.columns, *more)) if more else part
        return part

    return with_plan(query, transform(query.plan, changed))
