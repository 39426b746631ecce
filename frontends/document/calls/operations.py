"""Single writes, for the methods of a collection and for bulk writes. Each is checked once, and runs in any
transaction."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Protocol

from bson import ObjectId
from bson.raw_bson import RawBSONDocument
from msgspec import Struct

from phantomdb.frontends.document.collation import collated, locale_of
from phantomdb.frontends.document.cursor import SortArgument, sort_pairs
from phantomdb.frontends.document.filters.compiler import Filter, compile_filter
from phantomdb.frontends.document.indexes.access import Sort
from phantomdb.frontends.document.projections import Projection as CompiledProjection
from phantomdb.frontends.document.projections import compile_projection
from phantomdb.frontends.document.scores import TEXT_SCORE, scored
from phantomdb.frontends.document.storage.documents import Documents, Match
from phantomdb.frontends.document.storage.tables import ID
from phantomdb.frontends.document.updates.column_types import typed_array_filters, typed_update
from phantomdb.frontends.document.updates.compiler import Update as CompiledUpdate
from phantomdb.frontends.document.updates.compiler import compile_update
from phantomdb.frontends.document.values import MISSING, Document

if TYPE_CHECKING:
    from phantomdb.frontends.document.arguments import CollationArgument, Hint, UpdateArgument

FilterArgument = Mapping[str, object]
Projection = Mapping[str, object] | Sequence[str] | None


class Outcome(Struct):
    """The counts and the result of one write. `upserted`: the _id of a document that an upsert inserted, else
    MISSING."""

    inserted: int = 0
    matched: int = 0
    modified: int = 0
    removed: int = 0
    upserted: Any = MISSING
    document: Document | None = None  # the result of find_one_and_...()


class Operation(Protocol):
    """`name` in PyMongo's details of errors; `creates`: whether it may create the collection."""

    name: str
    creates: bool

    def run(self, documents: Documents) -> Outcome: ...
    def shown(self) -> Document: ...


class Insert:
    name, creates = "insert", True

    def __init__(self, document: Mapping[str, object], validates: bool = True) -> None:
        if not isinstance(document, Mapping):
            raise TypeError(
                "document must be an instance of dict, bson.son.SON, bson.raw_bson.RawBSONDocument, or a "
                "type that inherits from collections.MutableMapping"
            )
        self.document, self.validates = document, validates
        self.identity: object = None

    def run(self, documents: Documents) -> Outcome:
        document = self.document
        if ID not in document and documents.table.table.is_flexible and not isinstance(document, RawBSONDocument):
            document[ID] = ObjectId()  # type: ignore[index]
        self.identity = documents.insert(document, validates=self.validates)
        return Outcome(inserted=1)

    def shown(self) -> Document:
        return dict(self.document)


class _OfMatches:
    """An operation on the documents that match a filter, under the collation of the call or else of the collection."""

    filter: Filter
    sort: Sort
    hint: Hint
    is_many: bool
    projection: CompiledProjection | None
    _projection: Projection  # as given

    def _compile(self) -> None:
        raise NotImplementedError

    def _run(self, documents: Documents, among: Sequence[bytes] | None) -> Outcome:
        raise NotImplementedError

    def _prepare(self, collation: CollationArgument) -> None:
        self._own_locale = None if collation is None else locale_of(collation)
        self._compile_under(self._own_locale or "")

    def _compile_under(self, locale: str) -> None:
        with collated(locale):
            self._compile()

    def locale_for(self, documents: Documents) -> str:
        """Returns the collation that holds for these documents, after compiling the operation for it if need be."""
        locale = documents.table.locale if self._own_locale is None else self._own_locale
        if locale != self.filter.locale:
            self._compile_under(locale)
        return locale

    def run(self, documents: Documents, among: Sequence[bytes] | None = None) -> Outcome:
        """Runs the operation. With `among`, only the documents with these row keys are looked at."""
        with collated(self.locale_for(documents)):
            return self._run(documents, among)

    def _projection_for(self, documents: Documents) -> CompiledProjection:
        """The projection with its comparisons in the types of the table's columns."""
        typed = documents.table.operands.projection(self._projection)
        projection = self.projection if typed is self._projection else compile_projection(typed)
        assert projection is not None
        return projection

    def _matches(self, documents: Documents, among: Sequence[bytes] | None) -> Iterator[Match]:
        if among is not None:
            return documents.read_keys(among, self.filter)
        return documents.find(self.filter, self.sort, 0 if self.is_many else 1, self.hint)


def _each_once(matches: Iterator[Match], documents: Documents) -> Iterator[Match]:
    """Leaves out the documents that come again under another row key, since an update has changed their shard key."""
    layout = documents.table.layout
    seen: set[bytes] = set()
    for match in matches:
        if (identity := layout.without_shard_prefix(layout.key_of(match.row_key))) not in seen:
            seen.add(identity)
            yield match


class Update(_OfMatches):
    """update_one, update_many, replace_one, find_one_and_update, find_one_and_replace."""

    name = "update"

    def __init__(
        self,
        filter_: FilterArgument,
        update: UpdateArgument,
        *,
        is_many: bool = False,
        is_replacement: bool = False,
        upsert: bool = False,
        array_filters: Sequence[Mapping[str, object]] | None = None,
        let: Mapping[str, object] | None = None,
        sort: SortArgument | None = None,
        hint: Hint = None,
        collation: CollationArgument = None,
        validates: bool = True,
        projection: Projection = None,
        gives_new: bool | None = None,
    ) -> None:
        self.source, self._array_filters, self._let = (filter_, update), array_filters, let
        self.is_many, self.creates = is_many, bool(upsert)
        self._projection = projection
        self._prepare(collation)
        if self.update.is_replacement() != is_replacement or (is_replacement and not isinstance(update, Mapping)):
            raise ValueError(
                "replacement can not include $ operators" if is_replacement else "update only works with $ operators"
            )
        self.sort, self.hint = [] if sort is None else sort_pairs(sort), hint
        self.validates, self.gives_new = validates, gives_new  # None: it returns no document

    def _compile(self) -> None:
        self.filter = compile_filter(self.source[0], dict(self._let or {}), allows_text=True)
        self.update: CompiledUpdate = compile_update(self.source[1], self._array_filters, self._let)
        self.projection = compile_projection(self._projection)

    def _run(self, documents: Documents, among: Sequence[bytes] | None) -> Outcome:
        outcome = Outcome()
        documents.aim("update", self.source[1])
        update, matches = self._update_for(documents), self._matches(documents, among)
        if self.is_many and documents.table.table.shard_prefix is not None:
            matches = _each_once(matches, documents)
        for match in matches:
            changed = update.apply(match.document, match.position)
            if self.update.gives_all:
                changed = documents.table.with_key_of(match.document, changed)
            is_modified = documents.replace(match, changed, validates=self.validates)
            outcome.modified += is_modified
            outcome.matched += 1
            if not self.is_many:
                self._give(outcome, documents, changed if is_modified else None, match)
                break
        if not outcome.matched and self.creates:
            document = documents.table.with_id(self.update.insert(self.filter))
            outcome.upserted = documents.insert(document, validates=self.validates)
            self._give(outcome, documents, document, None)
        return outcome

    def _update_for(self, documents: Documents) -> CompiledUpdate:
        """The update with its comparisons in the types of the table's columns."""
        operands, source = documents.table.operands, self.source[1]
        if not operands.types or self.update.is_replacement():
            return self.update
        typed, array_filters = (
            typed_update(source, operands),
            typed_array_filters(source, self._array_filters, operands),
        )
        is_same = typed is source and array_filters is self._array_filters
        return self.update if is_same else compile_update(typed, array_filters, self._let)

    def _give(self, outcome: Outcome, documents: Documents, written: Document | None, match: Match | None) -> None:
        if self.gives_new is None:
            return
        old = None if match is None else match.document
        outcome.document = document = documents.as_stored(written) if self.gives_new and written is not None else old
        if document is not None and self.projection is not None:
            document = scored(document, TEXT_SCORE, 0.0 if match is None else match.score)
            outcome.document = self._projection_for(documents).apply(document, -1 if match is None else match.position)

    def shown(self) -> Document:
        return {"q": self.source[0], "u": self.source[1], "multi": self.is_many, "upsert": self.creates}


class Delete(_OfMatches):
    """delete_one, delete_many, find_one_and_delete."""

    name, creates = "delete", False

    def __init__(
        self,
        filter_: FilterArgument,
        *,
        is_many: bool = False,
        let: Mapping[str, object] | None = None,
        sort: SortArgument | None = None,
        hint: Hint = None,
        collation: CollationArgument = None,
        projection: Projection = None,
    ) -> None:
        self.source, self.is_many, self._let, self._projection = filter_, is_many, let, projection
        self._prepare(collation)
        self.sort, self.hint = [] if sort is None else sort_pairs(sort), hint

    def _compile(self) -> None:
        self.filter = compile_filter(self.source, dict(self._let or {}), allows_text=True)
        self.projection = compile_projection(self._projection)

    def _run(self, documents: Documents, among: Sequence[bytes] | None) -> Outcome:
        outcome = Outcome()
        documents.aim("delete")
        for match in self._matches(documents, among):
            if not documents.remove(match):
                if self.is_many:
                    continue
                break
            outcome.removed += 1
            if not self.is_many:
                document = match.document
                outcome.document = (
                    document
                    if self.projection is None
                    else self._projection_for(documents).apply(match.scored, match.position)
                )
                break
        return outcome

    def shown(self) -> Document:
        return {"q": self.source, "limit": 0 if self.is_many else 1}
