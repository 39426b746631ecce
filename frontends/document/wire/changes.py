"""Commands that change documents. An error of a single document is a write error in the answer."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from pymongo.errors import BulkWriteError

from phantomdb.frontends.document.calls import bulk
from phantomdb.frontends.document.calls.operations import Outcome, Update
from phantomdb.frontends.document.collection import Collection
from phantomdb.frontends.document.errors import CommandNotSupported, DocumentError, FailedToParse
from phantomdb.frontends.document.storage.documents import Documents
from phantomdb.frontends.document.values import MISSING, Document
from phantomdb.frontends.document.wire.command import Command
from phantomdb.frontends.document.wire.context import Context


def insert(context: Context, command: Command) -> Document:
    collection, documents = context.collection(command), _list(command, "documents")
    is_ordered = command.take("ordered", True)
    validates = not command.take("bypassDocumentValidation", False)
    command.done()
    context.make_database()
    try:
        if len(documents) == 1:
            collection.insert_one(documents[0], bypass_document_validation=not validates)
        else:
            collection.insert_many(documents, is_ordered, bypass_document_validation=not validates)
    except BulkWriteError as error:
        details = dict(error.details)
        return _failed(details["nInserted"], details)
    except DocumentError as error:
        return _failed(0, {"writeErrors": [_write_error(0, error)]})
    return {"n": len(documents), "ok": 1.0}


def update(context: Context, command: Command) -> Document:
    collection, statements = context.collection(command), _list(command, "updates")
    validates, let, is_ordered = _common(command)
    command.done()
    if (
        len(statements) == 1
        and let is None
        and is_update(statements[0]["u"])
        and not any(value for name, value in statements[0].items() if name not in ("q", "u"))
    ):
        try:  # a single update may take the fast path
            done = collection.update_one(
                statements[0]["q"], statements[0]["u"], bypass_document_validation=not validates
            )
        except DocumentError as error:
            return _failed(0, {"writeErrors": [_write_error(0, error)]}, nModified=0)
        return {"n": done.matched_count, "nModified": done.modified_count, "ok": 1.0}
    if any(statement.get("upsert") for statement in statements):
        context.make_database()
    result = run(collection, [("update", statement) for statement in statements], is_ordered, validates, let)
    details = {"nModified": result["nModified"]}
    if result["upserted"]:
        details["upserted"] = result["upserted"]
    return _failed(result["nMatched"] + result["nUpserted"], result, **details)


def delete(context: Context, command: Command) -> Document:
    collection, statements = context.collection(command), _list(command, "deletes")
    validates, let, is_ordered = _common(command)
    command.done()
    result = run(collection, [("delete", statement) for statement in statements], is_ordered, validates, let)
    return _failed(result["nRemoved"], result)


def _list(command: Command, name: str) -> list[Any]:
    items = command.take(name)
    if not isinstance(items, list) or not items:
        raise FailedToParse(f"{command.name}: {name} must be a list that is not empty")
    return items


def _common(command: Command) -> tuple[bool, Document | None, bool]:
    """Takes the options that all writes have: whether to validate documents, the variables, and whether to stop at the
    first error."""
    return (
        not command.take("bypassDocumentValidation", False),
        command.take_variables(),
        command.take("ordered", True),
    )


def is_update(change: Any) -> bool:
    """Whether `u` has update operators or a pipeline; otherwise it is a replacement document."""
    return isinstance(change, list) or next(iter(change), "").startswith("$")


class _Refused:
    """Takes the place of a change that cannot be compiled, so that the changes before it still run."""

    name, creates = "refused", False

    def __init__(self, error: DocumentError) -> None:
        self.error = error

    def run(self, documents: Documents) -> Outcome:
        raise self.error

    def shown(self) -> Document:
        return {}


def run(
    collection: Collection,
    statements: Sequence[tuple[str, Document]],
    is_ordered: bool,
    validates: bool,
    let: Document | None,
) -> Document:
    """Runs changes and returns PyMongo's raw result with their errors. `statements`: (kind, fields), where the kind is
    "insert", "update" or "delete"."""
    requests = bulk.Requests(validates, let)
    for kind, statement in statements:
        try:
            _ADD[kind](requests, statement)
        except DocumentError as error:
            requests.operations.append(_Refused(error))
    try:
        result = bulk.run(collection._runner, requests.operations, is_ordered, None)
    except BulkWriteError as error:
        return dict(error.details)
    errors = [
        _write_error(index, operation.error)
        for index, operation in enumerate(requests.operations)
        if isinstance(operation, _Refused)
    ]  # they did not run: the collection does not exist
    result["writeErrors"] = errors[:1] if is_ordered else errors
    return result


def _add_insert(requests: bulk.Requests, statement: Document) -> None:
    requests.add_insert(statement["document"])


def _add_update(requests: bulk.Requests, statement: Document) -> None:
    rest = dict(statement)
    filter_, change = rest.pop("q"), rest.pop("u")
    is_many, upsert = bool(rest.pop("multi", False)), bool(rest.pop("upsert", False))
    options = {"collation": rest.pop("collation", None), "hint": rest.pop("hint", None), "sort": rest.pop("sort", None)}
    array_filters = rest.pop("arrayFilters", None)
    _refuse("update", rest)
    if is_update(change):
        requests.add_update(filter_, change, is_many, upsert, array_filters=array_filters, **options)
    elif is_many:
        raise FailedToParse("multi update is not supported for replacement-style update")
    else:
        requests.add_replace(filter_, change, upsert, **options)


def _add_delete(requests: bulk.Requests, statement: Document) -> None:
    rest = dict(statement)
    filter_, limit = rest.pop("q"), rest.pop("limit", 0)
    collation, hint = rest.pop("collation", None), rest.pop("hint", None)
    _refuse("delete", rest)
    requests.add_delete(filter_, limit, collation, hint)


def _refuse(name: str, options: Document) -> None:
    for option, value in options.items():
        if value:
            raise CommandNotSupported(f"{name}: the argument {option} is not supported")


_ADD = {"insert": _add_insert, "update": _add_update, "delete": _add_delete}


def _write_error(index: int, error: DocumentError) -> Document:
    details = error.details or {}
    return {
        "index": index,
        "code": error.code,
        "errmsg": details.get("errmsg") or str(error),
        **{name: details[name] for name in ("keyPattern", "keyValue", "errInfo") if name in details},
    }


def _failed(count: int, result: Document, **others: object) -> Document:
    """An answer with the errors of `result`, if any."""
    answer = {"n": count, **others, "ok": 1.0}
    if errors := result.get("writeErrors"):
        answer["writeErrors"] = [{name: value for name, value in error.items() if name != "op"} for error in errors]
    return answer


def find_and_modify(context: Context, command: Command) -> Document:
    collection = context.collection(command)
    filter_, change = command.take("query", {}), command.take("update")
    removes, upsert, gives_new = command.take("remove"), command.take("upsert", False), command.take("new", False)
    options = {
        "projection": command.take("fields"),
        "sort": command.take("sort"),
        "hint": command.take("hint"),
        "let": command.take_variables(),
        "collation": command.take("collation"),
    }
    array_filters, validates = command.take("arrayFilters"), not command.take("bypassDocumentValidation", False)
    command.done()
    if removes:
        if change is not None or upsert or gives_new:
            raise FailedToParse("remove=true cannot be combined with an update, upsert=true or new=true")
        document = collection.find_one_and_delete(filter_, **options)
        return {"lastErrorObject": {"n": int(document is not None)}, "value": document, "ok": 1.0}
    if change is None:
        raise FailedToParse("Either an update or remove=true must be specified")
    operation = Update(
        filter_,
        change,
        is_replacement=not is_update(change),
        upsert=upsert,
        validates=validates,
        array_filters=array_filters,
        gives_new=bool(gives_new),
        **options,
    )
    if upsert:
        context.make_database()
    outcome = collection._runner.write(None, operation.run, creates=operation.creates) or Outcome()
    told = {"n": outcome.matched, "updatedExisting": outcome.matched > 0}
    if outcome.upserted is not MISSING:
        told |= {"n": 1, "upserted": outcome.upserted}
    return {"lastErrorObject": told, "value": outcome.document, "ok": 1.0}


COMMANDS = {
    "insert": insert,
    "update": update,
    "delete": delete,
    "findAndModify": find_and_modify,
    "findandmodify": find_and_modify,
}
