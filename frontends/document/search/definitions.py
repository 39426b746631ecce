"""From Atlas's definition of a search index to the definitions for the catalog."""

from __future__ import annotations

from bson.json_util import dumps

from phantomdb.frontends.document.commands.arguments import flag, integer, one_of
from phantomdb.frontends.document.errors import BadValue, CommandNotSupported, of_some_depth
from phantomdb.frontends.document.indexes.labels import SEARCH, VECTOR_SEARCH, Label
from phantomdb.frontends.document.search.arguments import members, object_of, one_or_more, text_of
from phantomdb.frontends.document.search.indexes import DISTANCES
from phantomdb.frontends.document.values import Document
from phantomdb.plugin import IndexDefinition, Table, document_search

_Analysis = tuple[str, str, int]  # the analyzers of texts and of queries, and a weight
_STANDARD = "lucene.standard", "lucene.standard", 1
_FEATURE = "a search index"
_ANALYZERS = ("analyzer", "searchAnalyzer")


@of_some_depth
def definitions(table: Table, type_: object, name: object, definition: object) -> tuple[Label, list[IndexDefinition]]:
    """Raises CommandNotSupported for what only Atlas has, and BadValue or TypeMismatch for a wrong definition."""
    type_ = one_of("type", type_, (SEARCH, VECTOR_SEARCH))
    each = _of_vectors(definition) if type_ == VECTOR_SEARCH else [_of_texts(definition)]
    label = Label(type_, text_of("the name of a search index", name), dumps(definition))
    return label, [label.index_on(table, **options) for options in each]


def _type_of(field: object, *supported: str) -> str:
    type_ = text_of("the type of a field", object_of("a field of a search index", field).get("type"))
    if type_ not in supported:
        raise CommandNotSupported(f"a field of the type {type_} is not supported; there are {', '.join(supported)}")
    return type_


def _of_vectors(definition: object) -> list[dict[str, str]]:
    """The options of an index for each vector field. A search may filter by any field, so the others need none."""
    by_path: dict[str, dict[str, str]] = {}
    most = document_search(_FEATURE).dimensions_max
    for given in one_or_more(members("a vectorSearch index", definition, ["fields"])["fields"]):
        if _type_of(given, "vector", "filter") == "filter":
            text_of("path", members("a filter field", given, ("type", "path"))["path"])
            continue
        field = members("a vector field", given, ("type", "path", "numDimensions", "similarity"), ["quantization"])
        # Each choice asks for scores that are at least so exact, and ours come from the stored vectors.
        one_of("quantization", field.get("quantization", "none"), ("none", "scalar", "binary"))
        if (path := text_of("path", field["path"])) in by_path or path.partition(".")[0] == "_id":
            raise BadValue(f"the vector field {path!r} is named twice, or is part of _id")
        by_path[path] = {
            "path": path,
            "dimensions": str(integer("numDimensions", field["numDimensions"], 1, most)),
            "distance": DISTANCES[one_of("similarity", field["similarity"], DISTANCES)],
        }
    if not by_path:
        raise BadValue("a vectorSearch index needs a field of the type vector")
    return list(by_path.values())


def _of_texts(definition: object) -> dict[str, str]:
    options = members("an index of the type search", definition, ["mappings"], _ANALYZERS)
    default, named, dynamic = _analysis(options, _STANDARD), dict[str, _Analysis](), dict[str, bool]()

    def add_object(path: str, options: Document) -> None:
        dynamic[path] = flag("dynamic", options.get("dynamic", False))
        for name, fields in object_of("fields", options.get("fields", {})).items():
            inner = f"{path}.{name}" if path else text_of("the name of a field", name)
            for field in one_or_more(fields):
                if _type_of(field, "string", "document") == "document":
                    add_object(inner, members(inner, field, ["type"], ("dynamic", "fields")))
                else:
                    named[inner] = _analysis(members(inner, field, ["type"], _ANALYZERS), default)

    add_object("", members("mappings", options["mappings"], (), ("dynamic", "fields")))
    if not (named or any(dynamic.values())):
        raise BadValue("mappings must be dynamic, or have a field of the type string")
    return {"mapping": document_search(_FEATURE).mapping(default, named, dynamic)}


def _analysis(options: Document, default: _Analysis) -> _Analysis:
    of_texts = options.get("analyzer", default[0])
    of_queries = options.get("searchAnalyzer", options.get("analyzer", default[1]))
    known = document_search(_FEATURE).analyzers
    for name in (of_texts, of_queries):
        if name not in known:
            raise CommandNotSupported(f"the analyzer {name} is not supported; there are {', '.join(known)}")
    return str(of_texts), str(of_queries), 1
