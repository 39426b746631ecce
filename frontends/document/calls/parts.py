"""Calls that write more than fits into a transaction. Outside a transaction they are committed in parts. They are not
one transaction in MongoDB either: after a failure the finished parts stay.

    insert_many, bulk_write     some operations at a time
    update_many, delete_many    find the matches first, then change some documents at a time, if they still match
    $out                        writes a new collection, which replaces the old one when it is complete
    $merge                      some documents at a time
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, TypeVar

from phantomdb.frontends.document import values
from phantomdb.frontends.document.calls.operations import Delete, Insert, Outcome, Update
from phantomdb.frontends.document.calls.runner import CollectionRunner
from phantomdb.frontends.document.collation import collated
from phantomdb.frontends.document.pipelines import Aggregation
from phantomdb.frontends.document.storage.names import find
from phantomdb.plugin import LimitExceeded, spooled

if TYPE_CHECKING:
    from phantomdb.frontends.document.arguments import Hint
    from phantomdb.frontends.document.stages.compiler import Pipeline
    from phantomdb.frontends.document.values import Document
    from phantomdb.plugin import Session

T = TypeVar("T")
FRACTION = 8  # of a transaction's limit: indexes and old values need space, too
OPERATION_BYTES = 500  # estimate for an update or delete


def parts_of(session: Session, items: Iterable[T], size_of: Callable[[T], int]) -> Iterator[list[T]]:
    """The items in lists that fit into a transaction, if the sizes are about right."""
    most, part, size = session.engine.store.options.transaction_bytes // FRACTION, list[T](), 0
    for item in items:
        part.append(item)
        size += size_of(item)
        if size >= most:
            yield part
            part, size = [], 0
    if part:
        yield part


def of_documents(session: Session, documents: Iterable[Document]) -> Iterator[list[Document]]:
    return parts_of(session, documents, lambda document: len(values.encode(document)) + OPERATION_BYTES)


def run_part(part: list[T], run: Callable[[list[T]], None]) -> None:
    """Calls `run` with a part; if that is too large, with its halves."""
    try:
        run(part)
    except LimitExceeded:
        if len(part) == 1:
            raise
        run_part(part[: len(part) // 2], run)
        run_part(part[len(part) // 2 :], run)


def size_of_operation(operation: object) -> int:
    return len(values.encode(operation.document)) if isinstance(operation, Insert) else OPERATION_BYTES


def change_many(runner: CollectionRunner, operation: Update | Delete) -> Outcome:
    """update_many, delete_many."""
    session, total = runner.session(None), Outcome()
    with runner.read() as documents:
        if documents is None:
            return total
        with collated(operation.locale_for(documents)):
            if operation.filter.text is None:
                found = documents.read(
                    documents.access_path(operation.filter, (), 0, operation.hint), operation.filter, ()
                )
            else:
                found = documents.find(operation.filter)
            keys = [(item.row_key, len(item.data)) for item in found]

    def run(part: list[tuple[bytes, int]]) -> None:
        among = [key for key, _ in part]
        outcome = runner.write(None, lambda documents: operation.run(documents, among)) or Outcome()
        total.matched += outcome.matched
        total.modified += outcome.modified
        total.removed += outcome.removed

    for part in parts_of(session, keys, lambda item: item[1] + OPERATION_BYTES):
        run_part(part, run)
    return total


def aggregate(
    runner: CollectionRunner,
    pipeline: Pipeline,
    let: Mapping[str, object] | None,
    hint: Hint,
    max_time_ms: int | None,
    locale: str,
    replace: Callable[[str, Sequence[Document]], None],
) -> None:
    """A pipeline that ends with $out or $merge. `replace`: writes the result of $out to the collection of a name.
    `max_time_ms` limits computing the result; once parts of it are written, the rest follows."""
    session, (verb, argument) = runner.session(None), next(iter(pipeline[-1].items()))
    with runner.read_tables() as rows:
        aggregation = Aggregation(session, runner.name, pipeline[:-1], let, max_time_ms, locale)
        documents = spooled(aggregation.run(rows, hint), "pipeline")
    if verb == "$out":
        name = argument if isinstance(argument, str) else argument["coll"]
        table = find(session, session.catalog, name)
        if table is not None and (table.has_row_security or table.grants):
            raise LimitExceeded(
                "the result of $out is too large for one transaction, and a new collection would lack "
                f"the grants and policies of {name}; use $merge"
            )
        replace(name, documents)
        return

    def merge(part: list[Document]) -> None:
        stages = [{"$documents": [{"$literal": document} for document in part]}, pipeline[-1]]
        session.run_statement(lambda rows: list(Aggregation(session, runner.name, stages, let, None, locale).run(rows)))

    for part in of_documents(session, documents):
        run_part(part, merge)
