"""Stored operations: the documents that a program has named in advance, so that it can refuse all others.

A request names one by an id or its SHA-256, or sends its text. Clients rewrite texts: they send one operation of a
document with its fragments, lay it out anew and add __typename. So operations are compared in a canonical form.
"""

from __future__ import annotations

from hashlib import sha256

from graphql import (
    REMOVE,
    DocumentNode,
    FieldNode,
    FragmentDefinitionNode,
    GraphQLError,
    Visitor,
    parse,
    print_ast,
    separate_operations,
    visit,
)

from phantomdb.plugin import Bounded

CACHED_TEXTS = 1000  # that were found to be stored ones in another layout
GROWTH_MAX = 10  # a text that is so many times longer than any stored one is not even parsed


def digest_of(text: str) -> str:
    return sha256(text.encode("utf-8", "surrogatepass")).hexdigest()


class StoredOperations:
    """Nothing is ever evicted. Threads may share it."""

    def __init__(self) -> None:
        self._by_id: dict[str, str] = {}
        self._canonical: set[str] = set()
        self._rewritten: Bounded[str, bool] = Bounded(CACHED_TEXTS)
        self._longest = 0

    def __len__(self) -> int:
        return len(self._canonical)

    def add(self, text: str, *ids: str) -> str:
        """Stores a document under its SHA-256, which is returned, and under `ids`. Raises GraphQLError if it cannot be
        parsed, and is stored by its ids only."""
        digest = digest_of(text)
        self._by_id |= dict.fromkeys((digest, *ids), text)
        self._longest = max(self._longest, len(text))
        self._canonical.update(_canonical(parse(text, no_location=True)))
        return digest

    def text(self, id_: str) -> str | None:
        return self._by_id.get(id_)

    def has(self, text: str, *, may_parse: bool = True) -> bool:
        """Whether all operations of the text are stored. Without `may_parse`: whether that is known already."""
        if text in self._rewritten or digest_of(text) in self._by_id:
            return True
        if not may_parse or len(text) > GROWTH_MAX * self._longest:
            return False
        try:
            document = parse(text, no_location=True)
            is_stored = _is_all_used(document) and self._canonical.issuperset(_canonical(document))
        except (GraphQLError, RecursionError):
            return False
        return is_stored and self._rewritten.put(text, True)


class _WithoutTypename(Visitor):
    def enter_field(self, node: FieldNode, *_: object) -> object:
        is_bare = not (node.alias or node.arguments or node.directives or node.selection_set)
        return REMOVE if is_bare and node.name.value == "__typename" else None


def _is_all_used(document: DocumentNode) -> bool:
    """Whether each definition is part of a canonical text. Any other would be validated although it is not stored, and
    the errors of that tell of the schema."""
    used = {id(node) for one in separate_operations(document).values() for node in one.definitions}
    names = [node.name.value for node in document.definitions if isinstance(node, FragmentDefinitionNode)]
    return len(used) == len(document.definitions) and len(set(names)) == len(names)


def _canonical(document: DocumentNode) -> list[str]:
    """A text for each operation: itself, then its fragments by name."""
    return [
        "\n".join(
            map(
                print_ast,
                sorted(
                    one.definitions,
                    key=lambda node: node.name.value if isinstance(node, FragmentDefinitionNode) else "",
                ),
            )
        )
        for one in separate_operations(visit(document, _WithoutTypename())).values()
    ]
