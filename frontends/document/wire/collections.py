"""Commands that read the documents of a collection."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from bson import Int64

from phantomdb.frontends.document.cursor import refuse_collation
from phantomdb.frontends.document.database import DocumentDatabase
from phantomdb.frontends.document.errors import BadValue, CommandNotSupported, FailedToParse
from phantomdb.frontends.document.pipelines import writes
from phantomdb.frontends.document.wire.command import Command
from phantomdb.frontends.document.wire.context import Context
from phantomdb.frontends.document.wire.cursors import FIRST_BATCH, ChangeCursor, TailCursor

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document

_COUNT = {"$group": {"_id": 1, "n": {"$sum": 1}}}  # PyMongo's count_documents()
_NO_COLLECTION = "aggregate"  # the collection's name if the pipeline begins with $documents


def find(context: Context, command: Command) -> Document:
    collection = context.collection(command)
    filter_, options = command.take("filter"), _find_options(command)
    count, is_single = command.take("batchSize"), command.take("singleBatch", False)
    is_tailable, awaits = command.take("tailable", False), command.take("awaitData", False)
    command.done()
    if awaits and not is_tailable:
        raise FailedToParse("Cannot set 'awaitData' without also setting 'tailable'")
    if is_tailable:
        if is_single:
            raise BadValue("cannot use tailable option with the 'singleBatch' option")
        return _tail(context, command, {"filter": filter_, **options}, count, awaits=bool(awaits))
    if options == {"limit": 1} and isinstance(filter_, Mapping):
        document = collection.find_one(filter_)
        command.is_find_one = command.max_time_ms is None and command.number is None
        return context.first_batch(command, iter(() if document is None else (document,)), 1)
    return context.first_batch(command, iter(collection.find(filter_, **options)), count, is_single=is_single)


def _tail(context: Context, command: Command, options: Document, count: int | None, *, awaits: bool) -> Document:
    session = context.session  # which the cursor keeps, while the context goes on with another
    collection = DocumentDatabase(lambda: session).collection(command.collection)
    tail, namespace = collection.find(**options)._tail(), f"{command.database}.{command.value}"
    cursor = TailCursor(tail, namespace, session.identity.user, session.engine.store.term, awaits=awaits)
    return context.keep(command, cursor, cursor.batch(FIRST_BATCH if count is None else count, 0))


def _find_options(command: Command) -> Document:
    options = {
        "projection": command.take("projection"),
        "skip": command.take("skip"),
        "limit": command.take("limit"),
        "sort": command.take("sort"),
        "hint": command.take("hint"),
        "let": command.take_variables(),
        "collation": command.take("collation"),
        "max_time_ms": command.max_time_ms,
    }
    return {name: value for name, value in options.items() if value}


def aggregate(context: Context, command: Command) -> Document:
    pipeline, options = command.take("pipeline"), command.take("cursor", {})
    if not isinstance(pipeline, list):
        raise FailedToParse("'pipeline' must be an array")
    if pipeline and isinstance(pipeline[0], dict) and "$changeStream" in pipeline[0]:
        return _watch(context, command, pipeline, options)
    if command.value == 1:
        if not pipeline or "$documents" not in pipeline[0]:
            raise CommandNotSupported("a pipeline of a database must begin with $documents or $changeStream")
        command.value = _NO_COLLECTION
    collection = context.collection(command)
    hint, let, collation = command.take("hint"), command.take_variables(), command.take("collation")
    is_explained = command.take("explain")
    command.done()
    if writes(pipeline):
        context.make_database()
    if is_explained:
        return {**collection.aggregate(pipeline, let=let, hint=hint, collation=collation).explain(), "ok": 1.0}
    if len(pipeline) == 2 and pipeline[1] == _COUNT and "$match" in pipeline[0] and let is None:
        number = collection.count_documents(
            pipeline[0]["$match"], hint=hint, collation=collation, maxTimeMS=command.max_time_ms
        )
        return context.first_batch(command, iter([{"_id": 1, "n": number}] if number else []), None)
    documents = collection.aggregate(pipeline, let=let, hint=hint, collation=collation, maxTimeMS=command.max_time_ms)
    return context.first_batch(command, documents, options.get("batchSize"))


def _watch(context: Context, command: Command, pipeline: list[Any], options: Document) -> Document:
    stream_options = dict(pipeline[0]["$changeStream"])
    is_everywhere = bool(stream_options.pop("allChangesForCluster", False))
    names = {
        "fullDocument": "full_document",
        "fullDocumentBeforeChange": "full_document_before_change",
        "resumeAfter": "resume_after",
        "startAfter": "start_after",
        "startAtOperationTime": "start_at_operation_time",
    }
    if stream_options.pop("showExpandedEvents", False):
        raise CommandNotSupported("show_expanded_events is not supported")
    if unknown := set(stream_options) - set(names):
        raise FailedToParse(f"$changeStream: unknown option {', '.join(sorted(unknown))}")
    refuse_collation("watch", command.take("collation"))
    command.done()
    arguments = {names[name]: value for name, value in stream_options.items()}
    if isinstance(command.value, str):
        events = context.collection(command).watch(pipeline[1:], **arguments)
    else:
        events = context.documents.watch(pipeline[1:], is_everywhere=is_everywhere, **arguments)
        command.value = "$cmd.aggregate"
    cursor = ChangeCursor(
        events, f"{command.database}.{command.value}", context.session.identity.user, context.session.engine.store.term
    )
    try:
        batch = cursor.batch(0)
        return context.keep(command, cursor, batch)
    except BaseException:
        cursor.close()
        raise


def get_more(context: Context, command: Command) -> Document:
    command.take("collection")
    count = command.take("batchSize")
    command.done()
    return context.cursors.more(
        int(command.value), context.session.identity.user, count, command.max_time_ms, context.session.within
    )


def kill_cursors(context: Context, command: Command) -> Document:
    numbers, user = set(command.take("cursors", [])), context.session.identity.user
    command.done()
    killed = context.cursors.kill(lambda number, cursor: number in numbers and cursor.user == user)
    return {
        "cursorsKilled": list(map(Int64, killed)),
        "cursorsNotFound": list(map(Int64, numbers - set(killed))),
        "cursorsAlive": [],
        "cursorsUnknown": [],
        "ok": 1.0,
    }


def count(context: Context, command: Command) -> Document:
    collection = context.collection(command)
    filter_, skip, limit = command.take("query", {}), command.take("skip", 0), command.take("limit", 0)
    hint, collation = command.take("hint"), command.take("collation")
    command.done()
    if filter_ or skip or limit or hint or context.session.in_transaction:
        number = collection.count_documents(
            filter_, skip=skip, limit=abs(limit), hint=hint, collation=collation, maxTimeMS=command.max_time_ms
        )
    else:
        number = collection.estimated_document_count(maxTimeMS=command.max_time_ms)
    return {"n": number, "ok": 1.0}


def distinct(context: Context, command: Command) -> Document:
    collection = context.collection(command)
    key, filter_, hint = command.take("key"), command.take("query"), command.take("hint")
    collation = command.take("collation")
    command.done()
    return {"values": collection.distinct(key, filter_, hint=hint, collation=collation), "ok": 1.0}


def explain(context: Context, command: Command) -> Document:
    """The plan of a find, count or aggregate."""
    if not isinstance(command.value, dict):
        raise FailedToParse("explain: a command is expected")
    command.take("verbosity")
    command.done()
    inner = Command({**command.value, "$db": command.database})
    collection = context.collection(inner)
    if inner.name == "find":
        filter_, options = inner.take("filter"), _find_options(inner)
        plan = collection.find(filter_, **options).explain()
    elif inner.name == "aggregate":
        let, hint = inner.take_variables(), inner.take("hint")
        plan = collection.aggregate(inner.take("pipeline"), let=let, hint=hint).explain()
    elif inner.name in ("count", "distinct"):
        plan = collection.find(inner.take("query")).explain()
    else:
        raise BadValue(f"explain of {inner.name} is not supported")
    return {**plan, "ok": 1.0}


COMMANDS = {
    "find": find,
    "aggregate": aggregate,
    "getMore": get_more,
    "killCursors": kill_cursors,
    "count": count,
    "distinct": distinct,
    "explain": explain,
}
