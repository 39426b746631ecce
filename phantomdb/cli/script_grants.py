"""The order of a script's grants. pg_dump may write a grant before the option that lets its grantor make it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core.errors import PhantomError
from phantomdb.frontends.sql.syntax.parse import Statement, names_of, path_in

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_Due = tuple[str, str | None]  # a statement, and the role of SET SESSION AUTHORIZATION at its place


class _Option(NamedTuple):
    """A role's grant option. An empty privilege or column stands for all."""

    role: str
    target: tuple[str, ...]
    privilege: str
    column: str


class _Grant(NamedTuple):
    text: str
    grantor: str | None
    needs: list[_Option]
    gives: list[_Option]


class GrantOrder:
    """Holds a grant back until the grants next to it have given its grantor the options."""

    def __init__(self) -> None:
        self._given: set[_Option] = set()
        self._waiting: list[_Grant] = []

    def due_with(self, text: str, grantor: str | None) -> Iterator[_Due]:
        """Takes the next statement, and yields those to run now. Only a grant ever overtakes another."""
        if (grant := _grant_in(text, grantor)) is None:
            yield from self.rest()
            yield text, grantor
        else:
            self._waiting.append(grant)
            if self._is_ready(grant):
                yield from self._released(grant)

    def rest(self) -> Iterator[_Due]:
        """Yields the grants that still wait. Their grantors may be owners, or have older options."""
        while self._waiting:
            yield from self._released(self._waiting[0])
        self._given.clear()

    def _released(self, grant: _Grant | None) -> Iterator[_Due]:
        while grant is not None:
            self._waiting.remove(grant)
            yield grant.text, grant.grantor
            self._given.update(grant.gives)
            grant = next(filter(self._is_ready, self._waiting), None) if self._given else None

    def _is_ready(self, grant: _Grant) -> bool:
        return all(
            any((role, target, what, on) in self._given for what in (privilege, "") for on in (column, ""))
            for role, target, privilege, column in grant.needs
        )


def _grant_in(text: str, grantor: str | None) -> _Grant | None:
    try:
        node = Statement(text).node.get("GrantStmt")
    except PhantomError:  # the statement reports it when it runs
        return None
    if node is None or "is_grant" not in node:
        return None
    holders = [item["RoleSpec"].get("rolename", "") for item in node["grantees"] if "grant_option" in node]
    return _Grant(text, grantor, _options(node, [grantor] if grantor else []), _options(node, holders))


def _options(node: pg.GrantStmt, roles: list[str]) -> list[_Option]:
    return [
        _Option(role, (node["objtype"], *_name_of(target)), privilege.get("priv_name", ""), column)
        for role in roles
        for target in node["objects"]
        for privilege in [item["AccessPriv"] for item in node.get("privileges", ())] or [{}]
        for column in names_of(privilege.get("cols", [])) or [""]
    ]


def _name_of(target: pg.Node) -> list[str]:
    """Returns the name as it is written, which a dump does in one way."""
    if "RangeVar" in target:
        return path_in(target["RangeVar"])
    if (routine := target.get("ObjectWithArgs")) is not None:
        types = [item["TypeName"] for item in routine.get("objargs", ())]
        arguments = [".".join(names_of(type_["names"])) + "[]" * ("arrayBounds" in type_) for type_ in types]
        return [*names_of(routine["objname"]), *arguments]
    return names_of([target] if "String" in target else target.get("List", {}).get("items", []))
