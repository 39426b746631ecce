"""A depth-first traversal of a syntax tree that serves many of graphql-core's visitors at once.

graphql-core's visit() can edit the tree, and asks each visitor anew for its methods in each document. For the thirty
rules of validation that takes longer than the rules do. Here a dispatch table is built once for the visitors' classes.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from typing import Any, NamedTuple

from graphql import BREAK, DocumentNode, Node, TypeInfo, Visitor
from graphql.language import ast
from msgspec import Struct, field

_KINDS = {one.kind for one in vars(ast).values() if isinstance(one, type) and issubclass(one, Node)}
_LEAVES = frozenset({"name", "alias", "description"})  # no rule and no type depends on a visit of these


class _Kind(NamedTuple):
    """What happens at the nodes of one kind. `entering`, `leaving`: the positions of visitors, with their methods."""

    children: tuple[str, ...]
    enter_type: Callable[[TypeInfo, Any], None] | None
    leave_type: Callable[[TypeInfo], None] | None
    entering: tuple[tuple[int, str], ...]
    leaving: tuple[tuple[int, str], ...]


class Traversal:
    """For visitors of these classes, which do not edit the tree. Those of the classes `late` get their calls when the
    others have seen the whole document; they cannot skip, or ask for the types and ancestors of a node."""

    def __init__(self, classes: Sequence[type[Visitor]], late: Collection[type[Visitor]] = ()) -> None:
        def methods(verb: str, kind: str) -> tuple[tuple[int, str], ...]:
            names = [f"{verb}_{kind}" if hasattr(one, f"{verb}_{kind}") else verb for one in classes]
            return tuple([(position, name) for position, name in enumerate(names) if hasattr(classes[position], name)])

        self._late = frozenset(position for position, one in enumerate(classes) if issubclass(one, tuple(late)))
        self._kinds = {
            kind: _Kind(
                tuple([key for key in ast.QUERY_DOCUMENT_KEYS.get(kind, ()) if key not in _LEAVES]),
                getattr(TypeInfo, f"enter_{kind}", None),
                getattr(TypeInfo, f"leave_{kind}", None),
                methods("enter", kind),
                methods("leave", kind),
            )
            for kind in _KINDS
        }

    def run(self, document: DocumentNode, info: TypeInfo, visitors: Sequence[Visitor | None]) -> int:
        """Calls the visitors, one of each class or None, as visit() would. Returns the number of nodes that are not
        names."""
        walk = _Walk(self._kinds, self._late, info, visitors, list(visitors))
        walk.visit(document, None, None)
        for method, node, key, parent in walk.postponed:
            method(node, key, parent, (), ())
        return walk.count


class _Walk(Struct):
    """The traversal of one document. `active`: None in place of the visitors that skip the current node."""

    kinds: dict[str, _Kind]
    late: frozenset[int]
    info: TypeInfo
    visitors: Sequence[Visitor | None]
    active: list[Visitor | None]
    path: list[str | int] = field(default_factory=list)
    ancestors: list[object] = field(default_factory=list)
    postponed: list[tuple[Callable[..., object], object, object, object]] = field(default_factory=list)
    count: int = 0

    def visit(self, node: Any, key: object, parent: object) -> None:
        children, enter_type, leave_type, entering, leaving = self.kinds[node.kind]
        self.count += 1
        if enter_type is not None:
            enter_type(self.info, node)
        skipping = self._call(entering, node, key, parent)
        if children:
            self._descend(node, parent, children)
        if leaving:
            skipping += self._call(leaving, node, key, parent)
        for position in skipping:
            self.active[position] = self.visitors[position]
        if leave_type is not None:
            leave_type(self.info)

    def _call(self, methods: tuple[tuple[int, str], ...], node: object, key: object, parent: object) -> tuple[int, ...]:
        """Returns the positions of the visitors that skip the rest of the node."""
        active, late, path, ancestors = self.active, self.late, self.path, self.ancestors
        skipping: tuple[int, ...] = ()
        for position, name in methods:
            if (visitor := active[position]) is None:
                continue
            if position in late:
                self.postponed.append((getattr(visitor, name), node, key, parent))
            elif (action := getattr(visitor, name)(node, key, parent, path, ancestors)) is not None:
                active[position] = None
                if action is not BREAK and action is not True:
                    skipping += (position,)
        return skipping

    def _descend(self, node: object, parent: object, children: tuple[str, ...]) -> None:
        path, ancestors = self.path, self.ancestors
        if parent is not None:
            ancestors.append(parent)
        for key in children:
            if not (child := getattr(node, key, None)):
                continue
            path.append(key)
            if isinstance(child, tuple):
                ancestors.append(node)
                for index, item in enumerate(child):
                    path.append(index)
                    self.visit(item, index, child)
                    path.pop()
                ancestors.pop()
            else:
                self.visit(child, key, node)
            path.pop()
        if parent is not None:
            ancestors.pop()
