"""The score that a search gives a document. It is no field: only {"$meta": ...} reads it."""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterable, Iterator, Mapping

from phantomdb.frontends.document import values
from phantomdb.frontends.document.errors import CommandNotSupported, ExpressionError
from phantomdb.frontends.document.values import MISSING, Document, Missing
from phantomdb.plugin import size_of

KINDS = ANY_SCORE, TEXT_SCORE, SEARCH_SCORE, VECTOR_SCORE = "score", "textScore", "searchScore", "vectorSearchScore"
_UNSUPPORTED = """geoNearDistance geoNearPoint indexKey randVal recordId scoreDetails searchHighlights
    searchScoreDetails searchSequenceToken sortKey""".split()
_HEAD = struct.Struct("<Bd")  # the number of the kind, or one more than the last; the score


class Scored(Document):
    """A document with its score."""

    __slots__ = ("kind", "score")
    kind: str
    score: float

    def __sizeof__(self) -> int:
        return size_of(dict(self))

    def spilled_as(self) -> tuple[object, tuple[object, ...]]:
        """For temporary files: query/_ext/rows/spilling/codec.pyx."""
        return scored, (dict(self), self.kind, self.score)


def scored(document: Document, kind: str, score: float | None) -> Document:
    if score is None:
        return document
    copy = Scored(document)
    copy.kind, copy.score = kind, score
    return copy


def scored_like(source: Document, document: Document) -> Document:
    """The document with the score of the one that it was made from."""
    return scored(document, source.kind, source.score) if isinstance(source, Scored) else document


def unscored(document: Document) -> Document:
    """Returns the document without its score, for when it becomes a value or leaves its pipeline."""
    return dict(document) if type(document) is Scored else document


def is_meta(value: object) -> bool:
    return isinstance(value, Mapping) and "$meta" in value


def not_available(kind: object) -> ExpressionError:
    return ExpressionError(40218, f"query requires {kind} metadata, but it is not available: no search has given it")


def score_reader(kind: object, error_number: int = 17308) -> Callable[[Document], float | Missing]:
    """The function for {"$meta": kind}. The score of another kind of search is missing."""
    if kind in _UNSUPPORTED:
        raise CommandNotSupported(f"$meta: {kind} is not supported")
    if kind not in KINDS:
        raise ExpressionError(error_number, f"Unsupported $meta field: {kind}")

    def read(document: Document) -> float | Missing:
        if not isinstance(document, Scored):
            raise not_available(kind)
        return document.score if kind in (document.kind, ANY_SCORE) else MISSING

    return read


def keeping_scores(
    stage: Callable[[Iterable[Document]], Iterator[Document]], documents: Iterable[Document]
) -> Iterator[Document]:
    """Runs a stage that gives its results for one document before it takes the next, and passes the scores on."""
    last: Document = {}
    for result in stage(last := document for document in documents):
        yield scored_like(last, result)


def pack(document: Document) -> bytes:
    """values.pack() with the score."""
    head = (KINDS.index(document.kind), document.score) if isinstance(document, Scored) else (len(KINDS), 0.0)
    return _HEAD.pack(*head) + values.pack(document)


def unpack(packed: bytes) -> Document:
    (number, score), document = _HEAD.unpack_from(packed), values.decode(packed[_HEAD.size :])
    return document if number == len(KINDS) else scored(document, KINDS[number], score)
