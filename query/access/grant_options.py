"""WITH GRANT OPTION: who may pass a privilege on, and which grants depend on that.

Every stored grant is *backed*: the owner has made it, or its grantor has the option by another backed grant.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from msgspec.structs import replace

from phantomdb.query.catalog.objects import Grant
from phantomdb.query.errors import InvalidGrantOperation


def without_option(grant: Grant) -> Grant:
    return replace(grant, is_grantable=False)


def merged(grants: Iterable[Grant]) -> tuple[Grant, ...]:
    """Returns each grant once, with the option if any of its repetitions has it."""
    found: dict[Grant, Grant] = {}
    for grant in grants:
        if (plain := without_option(grant)) not in found or grant.is_grantable:
            found[plain] = grant
    return tuple(found.values())


def left_of(grant: Grant, revoked: Collection[Grant]) -> Grant | None:
    """Returns what REVOKE leaves of a grant. One of `revoked` that is grantable takes only the option, and one on a
    table reaches its columns, too."""
    named = [without_option(grant), replace(grant, is_grantable=False, column=0)]
    if any(one in revoked for one in named):
        return None
    return named[0] if any(replace(one, is_grantable=True) in revoked for one in named) else grant


def backed(grants: Collection[Grant]) -> tuple[Grant, ...]:
    """Returns the grants to which a chain of options leads from the owner. Each follows its grantor's option, since a
    dump makes them in this order."""
    options: set[tuple[str, str, int]] = set()
    found: list[Grant] = []
    while True:
        waiting = []
        for grant in grants:
            if grant.grantor and not any((grant.grantor, grant.privilege, on) in options for on in (0, grant.column)):
                waiting.append(grant)
                continue
            found.append(grant)
            if grant.is_grantable:
                options.add((grant.role, grant.privilege, grant.column))
        if len(waiting) == len(grants):
            return tuple(found)
        grants = waiting


def require_no_circle(grants: Iterable[Grant], added: Grant) -> None:
    """Raises InvalidGrantOperation if the grantor of a new option has its own only through the grantee."""
    if added.is_grantable and added.grantor:
        others = [grant for grant in grants if grant.role != added.role]
        if added not in backed([*others, added]):
            raise InvalidGrantOperation("grant options cannot be granted back to your own grantor")


def is_change_by(grantors: Collection[str], before: Collection[Grant], after: Collection[Grant]) -> bool:
    """Whether the grants differ, and only by what these roles may grant and revoke, with what depends on that."""
    of_others = [grant for grant in before if grant.grantor not in grantors]
    own = [grant for grant in after if grant.grantor in grantors]
    return set(after) != set(before) and set(after) == set(backed(of_others + own))
