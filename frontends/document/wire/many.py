"""The command bulkWrite: changes in several collections and databases in one call, PyMongo's client.bulk_write()."""

from __future__ import annotations

import itertools
from typing import TYPE_CHECKING

from phantomdb.frontends.document.errors import FailedToParse
from phantomdb.frontends.document.wire.changes import run
from phantomdb.frontends.document.wire.command import Command
from phantomdb.frontends.document.wire.context import Context

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document

_COUNTS = ("nInserted", "nMatched", "nModified", "nUpserted", "nDeleted")


def bulk_write(context: Context, command: Command) -> Document:
    """Successive changes of one collection are one transaction, unless the client wants the result of each change."""
    operations, names = command.take("ops", []), [item["ns"] for item in command.take("nsInfo", [])]
    is_ordered, errors_only = command.take("ordered", True), command.take("errorsOnly", False)
    validates, let = not command.take("bypassDocumentValidation", False), command.take_variables()
    command.take("cursor")
    command.done()
    counts, results = dict.fromkeys(_COUNTS, 0), []
    numbered = list(enumerate(operations))
    parts = [
        list(part)
        for _, part in itertools.groupby(numbered, lambda item: _collection_index(item[1]) if errors_only else item[0])
    ]
    error_count = 0
    for part in parts:
        first = part[0][0]
        context.session.name, _, name = names[_collection_index(part[0][1])].partition(".")
        context.make_database()
        result = run(
            context.documents.collection(name),
            [_statement(operation) for _, operation in part],
            is_ordered,
            validates,
            let,
        )
        totals = {**result, "nDeleted": result["nRemoved"]}
        for count in _COUNTS:
            counts[count] += totals[count]
        errors = result["writeErrors"]
        results += [
            {
                "ok": 0.0,
                "idx": first + error["index"],
                "n": 0,
                **{key: value for key, value in error.items() if key not in ("index", "op")},
            }
            for error in errors
        ]
        if not errors_only and not errors:
            results.append(_result_of(first, part[0][1], totals))
        error_count += len(errors)
        if errors and is_ordered:
            break
    command.value = "$cmd.bulkWrite"
    return {**context.first_batch(command, iter(results), len(results)), "nErrors": error_count, **counts}


def _collection_index(operation: Document) -> int:
    """The index of the collection in nsInfo."""
    return int(next(iter(operation.values())))


def _statement(operation: Document) -> tuple[str, Document]:
    """Returns the kind and the fields of an operation of bulkWrite, as the commands for one collection have them."""
    kind, *_ = operation
    fields = {name: value for name, value in operation.items() if name != kind}
    if kind == "insert":
        return kind, fields
    if kind == "update":
        return kind, {"q": fields.pop("filter"), "u": fields.pop("updateMods"), **fields}
    if kind == "delete":
        return kind, {"q": fields.pop("filter"), "limit": 0 if fields.pop("multi", False) else 1, **fields}
    raise FailedToParse(f"bulkWrite: unknown operation {kind!r}")


def _result_of(index: int, operation: Document, totals: Document) -> Document:
    """The result of one change."""
    count = sum(totals[name] for name in _COUNTS if name != "nModified")
    result = {"ok": 1.0, "idx": index, "n": count}
    if "update" in operation:
        result["nModified"] = totals["nModified"]
    if totals["upserted"]:
        result["upserted"] = {"_id": totals["upserted"][0]["_id"]}
    return result


COMMANDS = {"bulkWrite": bulk_write}
