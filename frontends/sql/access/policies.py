"""CREATE, ALTER and DROP POLICY."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.access.policy_conditions import bind_condition
from phantomdb.frontends.sql.access.roles import add, grantees
from phantomdb.frontends.sql.definitions.alterations import find
from phantomdb.frontends.sql.definitions.nodes import QualifiedName, Written
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.syntax.parse import names_of
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.names import checked as checked_name
from phantomdb.query.catalog.objects import Policy, StoredExpression, Table
from phantomdb.query.catalog.policies import conditions_of, without_policies
from phantomdb.query.errors import DuplicateObject, SyntaxFailure, UndefinedObject, WrongObjectType
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.roles import PUBLIC

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def bind_create_policy(ddl: DdlContext, node: pg.CreatePolicyStmt) -> None:
    table = _table(ddl, QualifiedName.of(ddl.names, node["table"]))
    name = _free_name(table, node["policy_name"])
    policy = _with_clauses(
        ddl, table, Policy(name, node["cmd_name"], (), is_restrictive="permissive" not in node), node
    )
    add(ddl, lambda catalog: catalog.with_object(replace(table, policies=(*table.policies, policy))))


def bind_alter_policy(ddl: DdlContext, node: pg.AlterPolicyStmt) -> None:
    table = _table(ddl, QualifiedName.of(ddl.names, node["table"]))
    policy = _policy(table, node["policy_name"])
    _replace(ddl, table, policy, _with_clauses(ddl, table, policy, node))


def bind_rename_policy(ddl: DdlContext, node: pg.RenameStmt) -> None:
    table = _table(ddl, QualifiedName.of(ddl.names, node["relation"]))
    policy = _policy(table, node["subname"])
    _replace(ddl, table, policy, replace(policy, name=_free_name(table, node["newname"])))


def bind_drop_policy(ddl: DdlContext, node: pg.DropStmt) -> None:
    *path, name = names_of(node["objects"][0]["List"]["items"])
    table = find(ddl, QualifiedName.joined(ddl.names, path), "missing_ok" in node)
    if table is None:
        return
    if "missing_ok" in node and not (isinstance(table, Table) and any(item.name == name for item in table.policies)):
        ddl.notice(f'policy "{name}" for relation "{table.name}" does not exist, skipping')
        return
    table = _table(ddl, QualifiedName.joined(ddl.names, path))
    dropped = [(table, _policy(table, name))]
    add(ddl, lambda catalog: without_policies(catalog, dropped))


def _table(ddl: DdlContext, name: QualifiedName) -> Table:
    table = find(ddl, name, False)
    if not isinstance(table, Table) or table.materialized is not None:
        raise WrongObjectType(f'"{name.name}" is not a table', position=name.position, table=name.name)
    ddl.require_owner(table)
    return table


def _free_name(table: Table, name: str) -> str:
    if any(policy.name == name for policy in table.policies):
        raise DuplicateObject(f'policy "{name}" for table "{table.name}" already exists', table=table.name)
    return checked_name(name)


def _policy(table: Table, name: str) -> Policy:
    policy = next((policy for policy in table.policies if policy.name == name), None)
    if policy is None:
        raise UndefinedObject(f'policy "{name}" for table "{table.name}" does not exist', table=table.name)
    return policy


def _replace(ddl: DdlContext, table: Table, old: Policy, new: Policy) -> None:
    def change(catalog: Catalog) -> Catalog:
        return catalog.with_object(
            replace(table, policies=tuple([new if item is old else item for item in table.policies]))
        )

    add(ddl, change)


def _with_clauses(
    ddl: DdlContext, table: Table, policy: Policy, node: pg.CreatePolicyStmt | pg.AlterPolicyStmt
) -> Policy:
    """Returns the policy with the statement's TO, USING and WITH CHECK."""
    if "with_check" in node and policy.command in ("select", "delete"):
        raise SyntaxFailure("WITH CHECK cannot be applied to SELECT or DELETE")
    if "qual" in node and policy.command == "insert":
        raise SyntaxFailure("only WITH CHECK expression allowed for INSERT")
    if "roles" in node:
        roles = grantees(ddl, node["roles"])
        policy = replace(policy, roles=(PUBLIC,) if PUBLIC in roles else tuple(roles))
    if "qual" in node:
        policy = replace(policy, using=_condition(ddl, table, node["qual"], "USING"))
    if "with_check" in node:
        policy = replace(policy, check=_condition(ddl, table, node["with_check"], "CHECK"))
    return replace(
        policy,
        depends_on=tuple(
            sorted(
                {
                    part.table if isinstance(part, plan.Scan) else part.view
                    for stored in conditions_of(policy)
                    for part in walk(stored.bound)
                    if isinstance(part, plan.Scan | plan.ViewScan)
                }
            )
        ),
    )


def _condition(ddl: DdlContext, table: Table, node: pg.Node, word: str) -> StoredExpression:
    condition = bind_condition(ddl.names, table, Written.in_parentheses_after(ddl.statement, node, word))
    ddl.check_constants(condition.bound)
    return condition
