"""Many writes in one call: bulk_write() and insert_many().

Outside a transaction the call is one of its own, or several if it writes too much for one (parts.py). As in MongoDB, a
write that fails is undone alone: with `ordered` the writes before it stay, without it all others do, and BulkWriteError
says what happened. Inside a transaction a failed call is undone as a whole, like any other call.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from pymongo.errors import BulkWriteError

from phantomdb.frontends.document.calls import parts
from phantomdb.frontends.document.calls.operations import Delete, FilterArgument, Insert, Operation, Update
from phantomdb.frontends.document.calls.runner import CollectionRunner
from phantomdb.frontends.document.errors import CommandNotSupportedOnView, DocumentError, DuplicateKey
from phantomdb.frontends.document.storage.documents import Documents, NotPlain, PlainDocuments
from phantomdb.frontends.document.values import MISSING, Document
from phantomdb.plugin import LimitExceeded, PhantomError

if TYPE_CHECKING:
    from phantomdb.frontends.document.arguments import CollationArgument, Hint, Transaction, UpdateArgument
    from phantomdb.frontends.document.cursor import SortArgument


class Requests:
    """PyMongo's operations (InsertOne, UpdateOne, ...) add themselves to it."""

    def __init__(self, validates: bool, let: Mapping[str, object] | None) -> None:
        self.operations: list[Operation] = []
        self._validates, self._let = validates, let

    def add_insert(self, document: Mapping[str, object]) -> None:
        self.operations.append(Insert(document, self._validates))

    def add_update(
        self,
        selector: FilterArgument,
        update: UpdateArgument,
        multi: bool,
        upsert: bool | None,
        collation: CollationArgument = None,
        array_filters: Sequence[Mapping[str, object]] | None = None,
        hint: Hint = None,
        sort: SortArgument | None = None,
    ) -> None:
        self.operations.append(
            Update(
                selector,
                update,
                is_many=multi,
                upsert=bool(upsert),
                collation=collation,
                array_filters=array_filters,
                hint=hint,
                sort=sort,
                let=self._let,
                validates=self._validates,
            )
        )

    def add_replace(
        self,
        selector: FilterArgument,
        replacement: Mapping[str, object],
        upsert: bool | None,
        collation: CollationArgument = None,
        hint: Hint = None,
        sort: SortArgument | None = None,
    ) -> None:
        self.operations.append(
            Update(
                selector,
                replacement,
                is_replacement=True,
                upsert=bool(upsert),
                hint=hint,
                collation=collation,
                sort=sort,
                let=self._let,
                validates=self._validates,
            )
        )

    def add_delete(
        self, selector: FilterArgument, limit: int, collation: CollationArgument = None, hint: Hint = None
    ) -> None:
        self.operations.append(Delete(selector, is_many=limit == 0, collation=collation, hint=hint, let=self._let))


def run(
    runner: CollectionRunner, operations: Sequence[Operation], ordered: bool, session: Transaction | None
) -> Document:
    """PyMongo's raw result. Raises BulkWriteError."""
    try:
        result = _run(runner, operations, ordered, session)
    except LimitExceeded:
        if runner.session(session).rows is not None:
            raise
        result = _in_parts(runner, operations, ordered)
    if result["writeErrors"]:
        raise BulkWriteError(result)
    return result


def _run(
    runner: CollectionRunner, operations: Sequence[Operation], ordered: bool, session: Transaction | None
) -> Document:
    """Runs the operations in one transaction. May raise LimitExceeded."""
    is_alone = runner.session(session).rows is None

    def work(documents: Documents) -> Document:
        result = _empty()
        for index, operation in enumerate(operations):
            mark = documents.mark()
            try:
                outcome = operation.run(documents)
                documents.finish()
            except NotPlain:
                raise
            except PhantomError as error:
                if not isinstance(error, DocumentError):
                    raise
                if isinstance(error, DuplicateKey) and isinstance(documents, PlainDocuments):
                    raise NotPlain from None  # only the general path can wait for a transaction that frees the key
                details = error.details or {}
                result["writeErrors"].append(
                    {
                        "index": index,
                        "code": error.code,
                        "errmsg": details.get("errmsg"),
                        "op": operation.shown(),
                        **{name: details[name] for name in ("keyPattern", "keyValue", "errInfo") if name in details},
                    }
                )
                if not is_alone:
                    raise BulkWriteError(result) from error
                documents.rollback_to(mark)
                if ordered:
                    break
                continue
            result["nInserted"] += outcome.inserted
            result["nMatched"] += outcome.matched
            result["nModified"] += outcome.modified
            result["nRemoved"] += outcome.removed
            if outcome.upserted is not MISSING:
                result["nUpserted"] += 1
                result["upserted"].append({"index": index, "_id": outcome.upserted})
        return result

    creates = any(operation.creates for operation in operations)
    try:
        return runner.write(session, work, creates=creates) or _empty()
    except CommandNotSupportedOnView as error:
        refusal = {"code": error.code, "errmsg": (error.details or {})["errmsg"]}
        refused = enumerate(operations[:1] if ordered else operations)
        return {**_empty(), "writeErrors": [{"index": at, **refusal, "op": item.shown()} for at, item in refused]}


def _in_parts(runner: CollectionRunner, operations: Sequence[Operation], ordered: bool) -> Document:
    """Runs the operations in several transactions; the sum of their results."""
    result, count = _empty(), 0

    def add(part: list[Operation]) -> None:
        nonlocal count
        if ordered and result["writeErrors"]:
            return
        for name, value in _run(runner, part, ordered, None).items():
            result[name] += (
                value
                if isinstance(value, int)
                else [{**item, "index": item["index"] + count} if "index" in item else item for item in value]
            )
        count += len(part)

    for part in parts.parts_of(runner.session(None), operations, parts.size_of_operation):
        parts.run_part(part, add)
    return result


def _empty() -> Document:
    return {
        "writeErrors": [],
        "writeConcernErrors": [],
        "nInserted": 0,
        "nUpserted": 0,
        "nMatched": 0,
        "nModified": 0,
        "nRemoved": 0,
        "upserted": [],
    }
