"""phantomdb access: all that a role can reach. A running server is asked, since only it knows its options."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

import msgspec

import phantomdb
from phantomdb.cli.drawing import shown
from phantomdb.cli.output import console, print_json, print_table
from phantomdb.client.folder import is_served
from phantomdb.client.maintenance import value_of
from phantomdb.server.options import ServerOptions
from phantomdb.server.users.report import AccessReport, access_report, assuming

if TYPE_CHECKING:
    from phantomdb.query.enforcement.reach import AppliedPolicy, Reach, Reached


def show(target: str, role: str | None, schemas: Sequence[str], routes: Sequence[str], *, as_json: bool) -> None:
    """`schemas` and `routes` replace the server's options, if they are given."""
    if "://" in target or is_served(target):
        with phantomdb.connect(target) as remote:
            answer = remote._source.apply(value_of, ("access", role, list(schemas), list(routes)), {})
        report = msgspec.convert(answer, AccessReport)
    else:
        with phantomdb.open(target, read_only=True) as database:
            report = access_report(database, assuming(ServerOptions(), schemas, routes), role)
    if as_json:
        print_json(msgspec.to_builtins(report))
        return
    console().print(shown(report.users), markup=False)
    if not report.reaches:
        console().print("There is no role of CREATE ROLE.")
    for reach in report.reaches:
        console().print(f"\n{shown(_heading(reach))}", markup=False, style="bold")
        rows = [row for reached in reach.objects for row in _rows(reached, reach.role)]
        print_table("", ["object", "may", "users get"], rows)


def _heading(reach: Reach) -> str:
    parts = [f"Role {reach.role}"]
    if reach.inherits:
        parts.append(f"inherits from {', '.join(reach.inherits)}")
    if reach.may_set:
        parts.append(f"may SET ROLE {', '.join(reach.may_set)}")
    if reach.may_read_past:
        parts.append("may read the past")
    return "; ".join(parts)


def _rows(reached: Reached, role: str) -> Iterator[list[str]]:
    lines, routes = [*_privileges(reached, role), *_remarks(reached)], reached.routes
    for index in range(max(len(lines), len(routes))):
        first = "" if index else f"{reached.kind} {reached.name}"
        yield [first, "".join(lines[index : index + 1]), "".join(routes[index : index + 1])]


def _privileges(reached: Reached, role: str) -> Iterator[str]:
    """A line for the privileges that come by the same roles."""
    by_roles: dict[tuple[str, ...], list[str]] = {}
    for privilege in reached.privileges:
        columns = "" if privilege.columns is None else f" ({', '.join(privilege.columns)})"
        by_roles.setdefault(tuple(privilege.through), []).append(privilege.name.upper() + columns)
    for roles, names in by_roles.items():
        through = ", ".join("PUBLIC" if name == "public" else name for name in roles)
        yield ", ".join(names) + ("" if roles == (role,) else f" through {through}")


def _remarks(reached: Reached) -> Iterator[str]:
    if reached.columns and reached.kind != "collection":
        yield f"reads {', '.join(reached.columns)}"
    if reached.is_definer:
        yield "works with its owner's rights" if reached.kind == "view" else "SECURITY DEFINER"
    if reached.refusal is not None:
        yield f"SELECT fails: {reached.refusal}"
    if reached.policies is not None:
        yield from map(_policy, reached.policies) if reached.policies else ["no rows: no policy is for this role"]
    elif reached.kind in ("table", "collection"):
        yield "all rows"
    for function in reached.definers:
        yield f"a trigger runs {function} with SECURITY DEFINER"


def _policy(policy: AppliedPolicy) -> str:
    words = [f"{'restrictive ' if policy.is_restrictive else ''}policy {policy.name} FOR {policy.command.upper()}"]
    if policy.using is not None:
        words.append(f"USING ({policy.using})")
    if policy.check is not None:
        words.append(f"WITH CHECK ({policy.check})")
    return " ".join(words)
