"""/collections: documents, by the calls of PyMongo's collections and their arguments, as relaxed Extended JSON.

    POST /collections/city/find {"filter": {"population": {"$gt": 1000000}}, "sort": {"name": 1}}
    GET  /collections/city/2988507                                   an _id: JSON, 24 hexadecimal digits, or else text

A call is just `collection.<method>(**arguments)`: the document frontend decides what it accepts and which errors it
raises.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING, Any, NamedTuple

import msgspec
from bson import Decimal128, ObjectId, UuidRepresentation, json_util
from bson.errors import BSONError
from pymongo.errors import PyMongoError
from starlette.responses import Response

from phantomdb.core.errors import PhantomError
from phantomdb.query.catalog.objects import DEFAULT_SCHEMA
from phantomdb.query.values.json import read_fraction
from phantomdb.server.failures import Invalid, NotFound, RequestError
from phantomdb.server.routes.bodies import decoder_for, has_decimals
from phantomdb.server.routes.databases import TARGET
from phantomdb.server.routes.declared import Traits
from phantomdb.server.routes.document_files import MEDIA_TYPES, Document, write_documents
from phantomdb.server.routes.operations import JSON, Call, HttpOperation
from phantomdb.server.routes.pages import Pages
from phantomdb.server.routes.streams import Pieces, streamed, wanted

if TYPE_CHECKING:
    from phantomdb.query.sessions.session import Session

OPTIONS = json_util.JSONOptions(json_mode=json_util.JSONMode.RELAXED, uuid_representation=UuidRepresentation.STANDARD)
_OBJECT_ID = re.compile(r"[0-9a-f]{24}", re.IGNORECASE)
# What may go wrong in a document that is JSON, but not Extended JSON.
MISREAD = (TypeError, ValueError, ArithmeticError, LookupError, AttributeError, BSONError)


# -------------------------------------------------------------------- documents as text


def as_json(value: object) -> object:
    """Encodes the types that JSON lacks."""
    try:
        return json_util.default(value, OPTIONS)
    except TypeError:
        return str(value)  # SQL's dates and times, which BSON lacks


def encode(value: object) -> bytes:
    try:
        text = json.dumps(value, default=as_json, allow_nan=False, ensure_ascii=False, separators=(",", ":"))
    except ValueError:  # NaN, infinity
        text = json_util.dumps(value, json_options=OPTIONS)
    return text.encode()


def fraction(text: str) -> float | Decimal128:
    """A number of a document, with its digits. Raises ValueError."""
    number = read_fraction(text)
    try:
        return number if isinstance(number, float) else Decimal128(number)
    except ArithmeticError:
        raise ValueError("a number of a document has 34 digits at most") from None


def decode(text: bytearray | str) -> Document:
    """Raises RequestError if the text is not JSON, and Invalid if it is not an Extended JSON object."""
    decoder = json.JSONDecoder if isinstance(text, str) else decoder_for(text)  # a text from the URL is short
    is_exact = decoder is not json.JSONDecoder or has_decimals(text.encode() if isinstance(text, str) else text)
    try:
        document = json_util.loads(text, json_options=OPTIONS, cls=decoder, parse_float=fraction if is_exact else None)
    except (json.JSONDecodeError, UnicodeDecodeError) as error:
        raise RequestError(f"the body is not JSON: {error}") from None
    except MISREAD as error:
        raise Invalid(f"not Extended JSON: {error}") from None
    if not isinstance(document, dict):
        raise Invalid("an object is expected")
    return document


def identity(text: str) -> object:
    """The _id in a URL."""
    if _OBJECT_ID.fullmatch(text):
        return ObjectId(text)
    try:
        return json_util.loads(text, json_options=OPTIONS)
    except (*MISREAD, RecursionError):
        return text


# -------------------------------------------------------------------- calls


def _members(*names: str) -> Callable[[object], Document]:
    """A function that picks these attributes from a PyMongo result."""
    return lambda result: {name: getattr(result, name) for name in names}


_FIND = {
    "filter": Document,
    "projection?": Document | list[str],
    "sort?": Document,
    "skip?": int,
    "limit?": int,
}
_UPDATE = {
    "filter": Document,
    "update": Document | list[Document],
    "upsert?": bool,
    "array_filters?": list[Document],
}
_REPLACE = {"filter": Document, "replacement": Document, "upsert?": bool}
_FILTER = {"filter": Document}


class Method(NamedTuple):
    """`arguments` lists the common ones for the OpenAPI description; "?" marks an optional one. `to_answer` converts
    the result; None means that the result is a cursor."""

    arguments: Mapping[str, object]
    to_answer: Callable[[Any], Document] | None = None


_updated = _members("matched_count", "modified_count", "upserted_id")
_deleted = _members("deleted_count")


def _as(name: str) -> Callable[[object], Document]:
    return lambda result: {name: result}


METHODS = {
    "find": Method({**_FIND, "batch_size?": int}),
    "aggregate": Method({"pipeline": list[Document]}),
    "list_indexes": Method({}),
    "find_one": Method(_FIND, _as("document")),
    "find_one_and_update": Method(_UPDATE, _as("document")),
    "find_one_and_replace": Method(_REPLACE, _as("document")),
    "find_one_and_delete": Method(_FILTER, _as("document")),
    "count_documents": Method(_FILTER, _as("count")),
    "estimated_document_count": Method({}, _as("count")),
    "distinct": Method({"key": str, "filter?": Document}, _as("values")),
    "insert_one": Method({"document": Document}, _members("inserted_id")),
    "insert_many": Method({"documents": list[Document], "ordered?": bool}, _members("inserted_ids")),
    "update_one": Method(_UPDATE, _updated),
    "update_many": Method(_UPDATE, _updated),
    "replace_one": Method(_REPLACE, _updated),
    "delete_one": Method(_FILTER, _deleted),
    "delete_many": Method(_FILTER, _deleted),
    "create_index": Method({"keys": str | Document, "unique?": bool}, _as("name")),
    "drop_index": Method({"index_or_name": str}, lambda _: {}),
    "list_search_indexes": Method({"name?": str}),
    "create_search_index": Method({"model": Document}, _as("name")),
    "update_search_index": Method({"name": str, "definition": Document}, lambda _: {}),
    "drop_search_index": Method({"name": str}, lambda _: {}),
    "drop": Method({}, lambda _: {}),
}
# How the names of the writes begin that go to the leader of their documents. A read takes only one trip from any node.
_ROUTED = "insert_one", "update_", "replace_", "delete_", "find_one_and_"


def call_method(session: Session, collection: str, method: str, arguments: Mapping[str, object]) -> Any:
    """Raises Invalid for wrong arguments, and the errors of the call."""
    if "session" in arguments:
        raise Invalid("the transaction is named by the header Phantom-Transaction")
    return _checked(lambda: getattr(session.frontend("document").collection(collection), method)(**arguments))


def _checked(work: Callable[[], object]) -> Any:
    """Turns the built-in errors with which calls refuse wrong arguments, as in PyMongo, into Invalid."""
    try:
        return work()
    except PhantomError:
        raise
    except (TypeError, ValueError, ArithmeticError, IndexError, PyMongoError) as error:
        raise Invalid(str(error)) from None


def _offer(call: Call[Any], collection: str, document: object) -> None:
    """Tells the relay of a sharded cluster the hash slot that a write's document or filter names. Raises if another
    node answers."""
    if (offer := call.request.scope["state"].get("offer")) is None or not isinstance(document, dict):
        return
    from phantomdb.server.document_slots import hash_slot_of

    if (target := TARGET.get()).schema not in (None, DEFAULT_SCHEMA):
        return
    if (hash_slot := hash_slot_of(call.service.database.queries, target.database, collection, document)) is not None:
        offer(hash_slot, False)


async def _answer(
    call: Call[Any], collection: str, method: str, arguments: Document, limit: int | None = None
) -> Response:
    if method.startswith(_ROUTED):
        _offer(call, collection, arguments.get("filter", arguments.get("document")))
    to_answer, kind = METHODS[method].to_answer, hash((collection, method))
    if to_answer is None:
        media_type = wanted(call.request.headers.get("accept", ""), MEDIA_TYPES)
        if media_type is not None:
            return await streamed(call, media_type, partial(write, collection, method, arguments, media_type))
        return await Pages(call, limit, partial(_documents, collection, method, arguments), kind).answer(call.request)
    return Response(
        await call.service.run(
            call.request,
            lambda session: encode(to_answer(call_method(session, collection, method, arguments))),
            kind=kind,
        ),
        media_type=JSON,
    )


def write(
    collection: str,
    method: str,
    arguments: Document,
    media_type: str,
    session: Session,
    file: Pieces,
) -> None:
    cursor = call_method(session, collection, method, arguments)
    try:
        write_documents(
            partial(fetch, iter(cursor)), file, media_type, encode, session.engine.store.options.temporary_folder
        )
    finally:
        if hasattr(cursor, "close"):
            cursor.close()


def _documents(
    collection: str,
    method: str,
    arguments: Document,
    session: Session,
    pages: Pages,
    give: Callable[[bytes], None],
) -> bytes:
    cursor: Iterable[Any] = call_method(session, collection, method, arguments)
    documents = iter(cursor)
    try:
        number, ahead = (
            1,
            fetch(documents, 1)
            if method != "find"
            else session.backend.run(session, "documents", f"{collection}.find", fetch, documents, 1),
        )
        while True:
            text, _, ahead = pages.fill(partial(fetch, documents), ahead, encode)
            page = msgspec.json.encode({"documents": text, **pages.after(number, bool(ahead))})
            if not ahead:
                return page
            give(page)
            number += 1
    finally:
        if hasattr(cursor, "close"):
            cursor.close()


def fetch(documents: Any, count: int) -> list[Any]:
    fetched: list[Any] = _checked(lambda: list(islice(documents, count)))
    return fetched


# -------------------------------------------------------------------- operations


_READS, _CHANGES = Traits("any", "reads", reads_nearest=True), Traits("any", "changes", reads_nearest=True)


class CollectionPath(msgspec.Struct):
    name: str


class DocumentPath(CollectionPath):
    id: str


class Search(msgspec.Struct, forbid_unknown_fields=True):
    """`filter`, `projection`, `sort`: JSON text. `limit`: the most documents on a page."""

    filter: str = "{}"
    projection: str | None = None
    sort: str | None = None
    skip: int = 0
    limit: int | None = None


class Documents(msgspec.Struct):
    """`next`: where the next page is; null: there is none."""

    documents: list[Document]
    next: str | None
    truncated: bool


class CollectionSummary(msgspec.Struct):
    """`options`: what is special about it; {"strict": true} is a SQL table."""

    name: str
    type: str
    options: Document


class Collections(msgspec.Struct):
    collections: list[CollectionSummary]


def _body(method: str) -> type:
    """The method's arguments as a type, used only for the OpenAPI description."""
    arguments = METHODS[method].arguments.items()
    required = [(name, type_) for name, type_ in arguments if not name.endswith("?")]
    optional = [(name.rstrip("?"), type_, None) for name, type_ in arguments if name.endswith("?")]
    return msgspec.defstruct(f"{method.title().replace('_', '')}Arguments", [*required, *optional])


def _method(name: str) -> HttpOperation:
    async def run(call: Call[Document]) -> Response:
        size = call.body.get("batch_size")
        return await _answer(call, call.path.name, name, call.body, size if isinstance(size, int) else None)

    return HttpOperation(
        "POST",
        f"/collections/{{name}}/{name}",
        run,
        f"{name}() of PyMongo's collections",
        _CHANGES,
        path_types=CollectionPath,
        body=_body(name),
        read=decode,
        answer=Documents if METHODS[name].to_answer is None else dict,
        answer_types=(JSON, *MEDIA_TYPES) if METHODS[name].to_answer is None else (JSON,),
    )


async def search(call: Call[None]) -> Response:
    query: Search = call.query
    arguments: Document = {"filter": decode(query.filter), "skip": query.skip}
    for name, text in (("projection", query.projection), ("sort", query.sort)):
        if text is not None:
            arguments[name] = decode(text)
    if query.limit is not None and wanted(call.request.headers.get("accept", ""), MEDIA_TYPES):
        arguments["limit"] = query.limit  # there are no pages
    return await _answer(call, call.path.name, "find", arguments, query.limit)


async def list_collections(call: Call[None]) -> Response:
    return Response(
        await call.service.run(
            call.request, lambda session: encode({"collections": list(session.frontend("document").list_collections())})
        ),
        media_type=JSON,
    )


def _by_id(call: Call[Any]) -> Document:
    """The filter for the URL's _id, which is compared as a value even if it looks like an operator."""
    return {"_id": {"$eq": identity(call.path.id)}}


async def get_document(call: Call[None]) -> Response:
    def work(session: Session) -> bytes:
        document = call_method(session, call.path.name, "find_one", {"filter": _by_id(call)})
        if document is None:
            raise NotFound("there is no such document")
        return encode(document)

    return Response(await call.service.run(call.request, work, kind=get_document), media_type=JSON)


async def put_document(call: Call[Document]) -> Response:
    return await _answer(
        call, call.path.name, "replace_one", {"filter": _by_id(call), "replacement": call.body, "upsert": True}
    )


async def delete_document(call: Call[None]) -> Response:
    return await _answer(call, call.path.name, "delete_one", {"filter": _by_id(call)})


_OPERATIONS = (
    HttpOperation(
        "GET", "/collections", list_collections, "Collections, including SQL tables", _READS, answer=Collections
    ),
    HttpOperation(
        "GET",
        "/collections/{name}",
        search,
        "Documents, page by page",
        _READS,
        path_types=CollectionPath,
        query=Search,
        answer=Documents,
        answer_types=(JSON, *MEDIA_TYPES),
    ),
    HttpOperation(
        "GET", "/collections/{name}/{id:path}", get_document, "A document", _READS, path_types=DocumentPath, answer=dict
    ),
    HttpOperation(
        "PUT",
        "/collections/{name}/{id:path}",
        put_document,
        "Replace or add a document",
        _CHANGES,
        path_types=DocumentPath,
        body=dict,
        read=decode,
        answer=dict,
    ),
    HttpOperation(
        "DELETE",
        "/collections/{name}/{id:path}",
        delete_document,
        "Remove a document",
        _CHANGES,
        path_types=DocumentPath,
        answer=dict,
    ),
    *map(_method, METHODS),
)
OPERATIONS = tuple(replace(one, traits=one.traits._replace(admits_users=True)) for one in _OPERATIONS)
