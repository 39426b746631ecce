"""ALTER TABLE, COLLECTION, INDEX and SEQUENCE, and RENAME of their parts.

The actions of one ALTER TABLE run in PostgreSQL's order: first those that drop, then columns and their properties, then
keys, and last the constraints that may need them.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.names import Relation
from phantomdb.frontends.sql.definitions import expressions as x
from phantomdb.frontends.sql.definitions import filled
from phantomdb.frontends.sql.definitions.column_types import change_type, readers_first
from phantomdb.frontends.sql.definitions.columns import bind_column, bind_key, own_constraints
from phantomdb.frontends.sql.definitions.composites import alter_attributes, rename_attribute
from phantomdb.frontends.sql.definitions.domains import bind_rename_check
from phantomdb.frontends.sql.definitions.exclusions import bind_constraint_of
from phantomdb.frontends.sql.definitions.indexes import expiry
from phantomdb.frontends.sql.definitions.namesakes import with_fields_kept
from phantomdb.frontends.sql.definitions.nodes import (
    QualifiedName,
    Written,
    column_of,
    only,
    options,
)
from phantomdb.frontends.sql.definitions.sequences import SequenceOptions, altered, sequence_options
from phantomdb.frontends.sql.definitions.sharding import sharding_action
from phantomdb.frontends.sql.definitions.steps import ChangeCatalog, DdlContext, Restart
from phantomdb.frontends.sql.definitions.storage_parameters import (
    alter_storage,
    bind_storage,
    is_storage_parameter,
)
from phantomdb.frontends.sql.definitions.tables import read_validator
from phantomdb.frontends.sql.definitions.views import (
    alter_view_defaults,
    alter_view_options,
    without_views_grouped_by_key,
)
from phantomdb.frontends.sql.definitions.whole_rows import with_whole_rows_followed
from phantomdb.frontends.sql.partitions.statements import bind_partition_command, find_shown_index
from phantomdb.query.catalog.alteration import (
    add_column,
    drop_column,
    drop_not_null,
    rename_column,
    set_default,
    set_not_null,
    set_validator,
)
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.constraints import (
    add_constraint,
    add_key_by_index,
    drop_constraint,
    rename_constraint,
    rename_index,
    set_expiry,
    set_validity,
)
from phantomdb.query.catalog.definition import rename_view_column
from phantomdb.query.catalog.names import constraint_names
from phantomdb.query.catalog.objects import Sequence, Table, View
from phantomdb.query.catalog.partitions.definition import require_free_column
from phantomdb.query.catalog.sharding import set_shard_columns
from phantomdb.query.catalog.triggers import enable_all_triggers, enable_triggers, rename_trigger
from phantomdb.query.catalog.work import Change, ValidateCheck, ValidateForeignKey
from phantomdb.query.errors import (
    FeatureNotSupported,
    InvalidDefinition,
    UndefinedObject,
    UndefinedTable,
    WrongObjectType,
)

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_DROP, _TYPE, _ADD_COLUMN, _COLUMN, _KEY, _CONSTRAINT, _OTHER = range(7)
_Apply = Callable[[Catalog], Change]
_InPass = tuple[int, _Apply]


def bind_alter_table(ddl: DdlContext, node: pg.AlterTableStmt) -> None:
    """Binds ALTER of a table, collection or index."""
    only(ddl, node, "relation", "cmds", "objtype", "missing_ok")
    if node["objtype"] == "OBJECT_TYPE":
        alter_attributes(ddl, node)
        return
    name = QualifiedName.of(ddl.names, node["relation"])
    if node["objtype"] == "OBJECT_TABLE" and is_index(ddl, name):
        node = {**node, "objtype": "OBJECT_INDEX"}
    commands, owners = [], []
    for item in node["cmds"]:
        command = item["AlterTableCmd"]
        is_owner = command["subtype"] == "AT_ChangeOwner"
        if command["subtype"] in _WITHOUT_EFFECT or (is_owner and node["objtype"] == "OBJECT_INDEX"):
            ddl.notice(f"{_words(command)} has no effect here")
        elif is_owner:
            owners.append(command["newowner"])
        else:
            commands.append(command)
    _bind_commands(ddl, node, name, commands)
    _check_ignored(ddl, node, name)
    if owners and (relation := _if_there(ddl, name)) is not None:
        from phantomdb.frontends.sql.access.owners import bind_owner_to

        bind_owner_to(ddl, relation, owners[-1])


def _check_ignored(ddl: DdlContext, node: pg.AlterTableStmt, name: QualifiedName) -> None:
    """Checks what has no effect here: ONLY, and the columns that actions about storage name."""
    if not isinstance(table := _if_there(ddl, name), Table):
        return
    commands = [item["AlterTableCmd"] for item in node["cmds"]]
    added = {one["def"]["ColumnDef"]["colname"] for one in commands if one["subtype"] == "AT_AddColumn"}
    has_partitions = table.partitioning is not None and any(
        item.partition for item in ddl.names.catalog.dependents(table.id)
    )
    for command in commands:
        action = command["subtype"]
        if action in _OF_A_COLUMN and command.get("name") not in (None, *added) and not table.is_flexible:
            column_of(table, command["name"])
        if has_partitions and not node["relation"].get("inh"):
            if action == "AT_DropColumn" and table.column(command["name"]) is not None:
                raise InvalidDefinition("cannot drop a column from only the partitioned table; leave out ONLY")
            if action == "AT_AddColumn":
                raise InvalidDefinition("column must be added to the partitions, too; leave out ONLY")
            if action == "AT_ColumnDefault" and not ddl.is_restoring:  # a dump goes on to set those of the partitions
                raise FeatureNotSupported(f'the partitions of "{table.name}" share its defaults; leave out ONLY')


def _if_there(ddl: DdlContext, name: QualifiedName) -> Relation | None:
    has_schema = not name.schema or ddl.names.has_schema([name.schema, name.name])
    return ddl.names.find(name.name, name.schema) if has_schema else None


def is_index(ddl: DdlContext, name: QualifiedName) -> bool:
    """Whether the name means an index, which ALTER TABLE takes as ALTER INDEX does."""
    if _if_there(ddl, name) is not None or (name.schema and not ddl.names.has_schema([name.schema, name.name])):
        return False
    stored = ddl.names.catalog.find_index(ddl.names.path(name.schema), name.name)
    return bool(stored or find_shown_index(ddl.names, name))


def _bind_commands(
    ddl: DdlContext, node: pg.AlterTableStmt, name: QualifiedName, commands: list[pg.AlterTableCmd]
) -> None:
    if_exists = "missing_ok" in node
    if (named := _if_there(ddl, name)) is not None:
        ddl.require_owner(named)
    if commands and "PartitionCmd" in commands[0].get("def", ()):
        bind_partition_command(ddl, node, commands[0])
        return
    if node["objtype"] == "OBJECT_INDEX":
        _alter_index(ddl, name, if_exists, commands)
        return
    relation = find(ddl, name, if_exists)
    if relation is None or not commands:
        return
    are_options = all(command["subtype"].endswith("etRelOptions") for command in commands)
    if isinstance(relation, View) and are_options:
        alter_view_options(ddl, relation, commands)
        return
    if isinstance(relation, View) and all(command["subtype"] == "AT_ColumnDefault" for command in commands):
        alter_view_defaults(ddl, relation, commands)
        return
    is_materialized = node["objtype"] == "OBJECT_MATVIEW" and isinstance(relation, Table) and relation.materialized
    if node["objtype"] != "OBJECT_TABLE" and not (is_materialized and are_options):
        raise _unsupported(commands[0], node["objtype"])
    if not isinstance(relation, Table):
        raise _wrong_type(name, "table")
    actions = [action for command in readers_first(relation, commands) for action in _action(ddl, relation.id, command)]
    ddl.definition.steps += [ChangeCatalog(apply) for _, apply in sorted(actions, key=lambda action: action[0])]
    ddl.definition.steps += filled.restarts(ddl, relation.id, commands)


_VALIDATIONS = (ValidateCheck, ValidateForeignKey)


def find(ddl: DdlContext, name: QualifiedName, if_exists: bool, kind: str = "relation") -> Relation | None:
    """Returns the relation of that name. If there is none and `if_exists`, it leaves a notice and returns None. Raises
    UndefinedTable or UndefinedSchema."""
    if if_exists and name.schema and ddl.names.catalog.schema(ddl.names.database.id, name.schema) is None:
        ddl.notice(f'schema "{name.schema}" does not exist, skipping')
        return None
    relation = ddl.names.find(name.name, name.schema, name.position)
    if relation is None:
        if not if_exists:
            raise UndefinedTable(f'{kind} "{name}" does not exist', position=name.position, table=name.name)
        ddl.notice(f'{kind} "{name}" does not exist, skipping')
    return relation


def _wrong_type(name: QualifiedName, kind: str) -> WrongObjectType:
    return WrongObjectType(
        f'"{name.name}" is not a {kind.removeprefix("OBJECT_").lower()}', position=name.position, table=name.name
    )


# -------------------------------------------------------------------- actions of ALTER TABLE


def _action(ddl: DdlContext, table: int, command: pg.AlterTableCmd) -> list[_InPass]:
    only(ddl, command, "subtype", "name", "def", "behavior", "missing_ok")
    if (hashed := sharding_action(command)) is not None:
        return [(_OTHER if hashed else _DROP, partial(set_shard_columns, table=table, columns=hashed))]
    bind = _ACTIONS.get(command["subtype"])
    if bind is None:
        raise _unsupported(command, "OBJECT_TABLE")
    actions = bind(ddl, table, command)
    if command["subtype"] in ("AT_AddColumn", "AT_DropColumn", "AT_AlterColumnType"):
        return [(number, partial(with_whole_rows_followed, ddl, table, apply)) for number, apply in actions]
    return actions


def _words(command: pg.AlterTableCmd) -> str:
    """Returns an action in SQL: AT_SetStatistics is SET STATISTICS."""
    words = re.sub(r"(?<=[a-z])(?=[A-Z])", " ", command["subtype"].removeprefix("AT_")).upper()
    return "OWNER TO" if words == "CHANGE OWNER" else words.replace("TRIG", "TRIGGER")


def _unsupported(command: pg.AlterTableCmd, kind: str) -> FeatureNotSupported:
    return FeatureNotSupported(f"ALTER {kind.removeprefix('OBJECT_')} ... {_words(command)} is not supported")


def _add_constraint(ddl: DdlContext, table: int, node: pg.Constraint) -> _InPass:
    if "indexname" in node:
        key = node.copy()
        index = key.pop("indexname")
        return _KEY, lambda catalog: add_key_by_index(catalog, table, index, bind_key(ddl, key))
    is_for_new_rows = node.get("skip_validation", False)  # NOT VALID: VALIDATE checks the existing ones

    def apply(catalog: Catalog) -> Change:
        change = add_constraint(catalog, table, bind_constraint_of(ddl, catalog, table, node))
        if is_for_new_rows and change.work and isinstance(test := change.work[0], _VALIDATIONS):
            return Change(set_validity(change.catalog, table, test.name, False))
        return change

    return _KEY if node["contype"] in ("CONSTR_PRIMARY", "CONSTR_UNIQUE") else _CONSTRAINT, apply


def _add_column(ddl: DdlContext, table: int, command: pg.AlterTableCmd) -> list[_InPass]:
    """Binds ADD COLUMN as several actions: the column, then each of its constraints."""
    node, was_there, is_all_null = command["def"]["ColumnDef"], False, False
    name = node["colname"]

    def apply(catalog: Catalog) -> Change:
        nonlocal was_there, is_all_null
        of = catalog.table(table)
        if "missing_ok" in command and of.column(name) is not None:
            ddl.notice(f'column "{name}" of relation "{of.name}" already exists, skipping')
            was_there = True
            return Change(catalog)
        bound = bind_column(ddl, node, x.Columns.of(of))
        missing, is_constant = x.constant(bound.default) if bound.default is not None else (None, True)
        change = add_column(catalog, table, bound, missing, fill=not is_constant)
        change = change._replace(catalog=with_fields_kept(ddl, change.catalog, table, name))
        is_all_null = missing is None and not change.work
        return filled.with_sequences(ddl.names, table, change)

    def constrain(add: _Apply, catalog: Catalog) -> Change:
        change = Change(catalog) if was_there else add(catalog)
        work = [item for item in change.work if not (is_all_null and isinstance(item, ValidateForeignKey))]
        return change._replace(work=tuple(work))

    constraints = [_add_constraint(ddl, table, item) for item in own_constraints(node)]
    return [(_ADD_COLUMN, apply), *[(pass_number, partial(constrain, add)) for pass_number, add in constraints]]


def _drop(ddl: DdlContext, table: int, command: pg.AlterTableCmd) -> list[_InPass]:
    """Binds DROP of a column or a constraint."""
    name, kind = command["name"], command["subtype"].removeprefix("AT_Drop").lower()

    def apply(catalog: Catalog) -> Change:
        of = catalog.table(table)
        known = constraint_names(of) if kind == "constraint" else {column.name for column in of.columns}
        if "missing_ok" in command and name not in known:
            ddl.notice(f'{kind} "{name}" of relation "{of.name}" does not exist, skipping')
            return Change(catalog)
        if kind == "column":
            require_free_column(catalog, table, name, "drop")
        drop = drop_constraint if kind == "constraint" else drop_column
        cascade = command["behavior"] == "DROP_CASCADE"
        change = drop(catalog, table, name, cascade)
        if kind == "constraint" and name == of.primary_key_name:
            return without_views_grouped_by_key(ddl.names, change, of, cascade)
        return change

    return [(_DROP, apply)]


def _default(ddl: DdlContext, table: int, command: pg.AlterTableCmd) -> list[_InPass]:
    name = command["name"]

    def drop(catalog: Catalog) -> Change:
        """Drops the default, so that the one of the column's domain holds again."""
        domain = column_of(catalog.table(table), name).domain
        return Change(set_default(catalog, table, name, None if domain is None else catalog.domain(domain).default))

    if "def" not in command:
        return [(_DROP, drop)]

    def apply(catalog: Catalog) -> Change:
        of = catalog.table(table)
        written = Written.behind_word(ddl.statement, command["def"])
        bound = x.default(ddl.queries, written, column_of(of, name).type, name, x.Columns.of(of))
        return filled.with_sequences(ddl.names, table, Change(set_default(catalog, table, name, bound)))

    return [(_CONSTRAINT, apply)]


def _validate(_ddl: DdlContext, table: int, command: pg.AlterTableCmd) -> list[_InPass]:
    """Binds VALIDATE CONSTRAINT, which checks all rows, even if they were checked before."""
    name = command["name"]

    def apply(catalog: Catalog) -> Change:
        of = catalog.table(table)
        if name not in constraint_names(of):
            raise UndefinedObject(
                f'constraint "{name}" of relation "{of.name}" does not exist', table=of.name, constraint=name
            )
        catalog = set_validity(catalog, table, name, True)
        if any(check.name == name for check in of.checks):
            return Change(catalog, (ValidateCheck(table, name),))
        is_foreign = any(key.name == name for key in of.foreign_keys)
        return Change(catalog, (ValidateForeignKey(table, name),) if is_foreign else ())

    return [(_OTHER, apply)]


def _alter_constraint(_ddl: DdlContext, table: int, command: pg.AlterTableCmd) -> list[_InPass]:
    """Binds ALTER CONSTRAINT, which says when a foreign key is checked."""
    node = command["def"]["Constraint"]
    is_deferred = node.get("initdeferred", False)

    def apply(catalog: Catalog) -> Change:
        of = catalog.table(table)
        if all(key.name != node["conname"] for key in of.foreign_keys):
            kind = WrongObjectType if node["conname"] in constraint_names(of) else UndefinedObject
            raise kind(f'relation "{of.name}" has no foreign key "{node["conname"]}"', table=of.name)
        return Change(
            catalog.with_object(
                replace(
                    of,
                    foreign_keys=tuple(
                        [
                            replace(key, is_deferrable=is_deferred or "deferrable" in node, is_deferred=is_deferred)
                            if key.name == node["conname"]
                            else key
                            for key in of.foreign_keys
                        ]
                    ),
                )
            )
        )

    return [(_OTHER, apply)]


def _options(ddl: DdlContext, table: int, command: pg.AlterTableCmd) -> list[_InPass]:
    """Binds SET (validator = ...), RESET (validator), and storage parameters."""
    parameters = options(command["def"]["List"]["items"])
    option = parameters.pop("validator", None)
    storage = bind_storage(ddl, parameters.values())
    is_reset = command["subtype"] == "AT_ResetRelOptions"
    actions: list[_InPass] = [(_OTHER, partial(alter_storage, table=table, named=storage, is_reset=is_reset))]
    if option is not None:
        validator = "" if is_reset else read_validator(option)
        actions.append((_OTHER, lambda catalog: Change(set_validator(catalog, table, validator))))
    return actions


def _enable_triggers(_ddl: DdlContext, table: int, command: pg.AlterTableCmd) -> list[_InPass]:
    """Binds ENABLE and DISABLE TRIGGER name, ALL or USER; ENABLE REPLICA or ALWAYS TRIGGER name."""
    action = command["subtype"]
    is_enabled = action.startswith("AT_Enable")
    if action.endswith("All"):
        return [(_OTHER, partial(enable_all_triggers, table=table, is_enabled=is_enabled))]
    role = {"AT_EnableAlwaysTrig": "always", "AT_EnableReplicaTrig": "replica"}.get(action, "origin")
    name = command.get("name")
    return [(_OTHER, partial(enable_triggers, table=table, name=name, is_enabled=is_enabled, role=role))]


def _row_security(_ddl: DdlContext, table: int, command: pg.AlterTableCmd) -> list[_InPass]:
    """Binds ENABLE, DISABLE, FORCE and NO FORCE ROW LEVEL SECURITY."""

    def apply(catalog: Catalog) -> Change:
        of, action = catalog.table(table), command["subtype"]
        if of.materialized is not None:
            raise WrongObjectType(f'"{of.name}" is a materialized view, which has no row security', table=of.name)
        return Change(
            catalog.with_object(
                replace(of, forces_row_security=action == "AT_ForceRowSecurity")
                if "Force" in action
                else replace(of, has_row_security=action == "AT_EnableRowSecurity")
            )
        )

    return [(_OTHER, apply)]


# How PostgreSQL stores a table, and who owns it: the admin owns all.
_OF_A_COLUMN = {"AT_ResetOptions", "AT_SetCompression", "AT_SetOptions", "AT_SetStatistics", "AT_SetStorage"}
_WITHOUT_EFFECT = {
    *_OF_A_COLUMN,
    "AT_ClusterOn",
    "AT_DropCluster",
    "AT_ReplicaIdentity",
    "AT_SetAccessMethod",
    "AT_SetLogged",
    "AT_SetTableSpace",
    "AT_SetUnLogged",
}
_ACTIONS: Mapping[str, Callable[[DdlContext, int, pg.AlterTableCmd], list[_InPass]]] = {
    "AT_AddColumn": _add_column,
    "AT_DropColumn": _drop,
    "AT_DropConstraint": _drop,
    "AT_ColumnDefault": _default,
    "AT_AddIdentity": lambda ddl, table, command: [(_CONSTRAINT, filled.add_identity(ddl, table, command))],
    "AT_SetIdentity": lambda ddl, table, command: [(_CONSTRAINT, filled.set_identity(ddl, table, command))],
    "AT_DropIdentity": lambda ddl, table, command: [(_DROP, filled.drop_filling(ddl, table, command))],
    "AT_DropExpression": lambda ddl, table, command: [(_DROP, filled.drop_filling(ddl, table, command))],
    "AT_AddConstraint": lambda ddl, table, command: [_add_constraint(ddl, table, command["def"]["Constraint"])],
    "AT_SetNotNull": lambda _, table, command: [
        (_COLUMN, lambda catalog: set_not_null(catalog, table, command["name"]))
    ],
    "AT_DropNotNull": lambda _, table, command: [
        (_DROP, lambda catalog: Change(drop_not_null(catalog, table, command["name"])))
    ],
    "AT_AlterColumnType": lambda ddl, table, command: [
        (_TYPE, lambda catalog: change_type(ddl, catalog, table, command["name"], command["def"]["ColumnDef"]))
    ],
    **dict.fromkeys(
        (
            "AT_EnableTrig",
            "AT_EnableAlwaysTrig",
            "AT_EnableReplicaTrig",
            "AT_EnableTrigAll",
            "AT_EnableTrigUser",
            "AT_DisableTrig",
            "AT_DisableTrigAll",
            "AT_DisableTrigUser",
        ),
        _enable_triggers,
    ),
    "AT_AlterConstraint": _alter_constraint,
    **dict.fromkeys(
        ("AT_EnableRowSecurity", "AT_DisableRowSecurity", "AT_ForceRowSecurity", "AT_NoForceRowSecurity"), _row_security
    ),
    "AT_ValidateConstraint": _validate,
    "AT_SetRelOptions": _options,
    "AT_ResetRelOptions": _options,
}


# -------------------------------------------------------------------- RENAME


def bind_rename_part(ddl: DdlContext, node: pg.RenameStmt) -> None:
    """Binds RENAME of a column, a field, an index, a constraint or a trigger."""
    kind, old, new = node["renameType"], node.get("subname", ""), node["newname"]
    if kind == "OBJECT_ATTRIBUTE":
        rename_attribute(ddl, node["relation"], old, new)
        return
    if kind == "OBJECT_DOMCONSTRAINT":
        bind_rename_check(ddl, node)
        return
    if kind not in ("OBJECT_INDEX", "OBJECT_COLUMN", "OBJECT_TABCONSTRAINT", "OBJECT_TRIGGER"):
        raise FeatureNotSupported(f"ALTER {kind.removeprefix('OBJECT_')} ... RENAME is not supported")
    name, if_exists = QualifiedName.of(ddl.names, node["relation"]), "missing_ok" in node
    if kind == "OBJECT_INDEX":
        if (table := find_index(ddl, name, if_exists)) is not None:
            ddl.add(lambda catalog: Change(rename_index(catalog, table.id, name.name, new)))
        return
    relation = find(ddl, name, if_exists)
    if relation is None:
        return
    if isinstance(relation, View) and kind == "OBJECT_COLUMN":
        ddl.add(lambda catalog: Change(rename_view_column(catalog, relation.id, old, new)))
        return
    if isinstance(relation, Table | View) and kind == "OBJECT_TRIGGER":
        ddl.add(partial(rename_trigger, table=relation.id, name=old, new_name=new))
        return
    if not isinstance(relation, Table):
        raise _wrong_type(name, "table")
    rename = rename_column if kind == "OBJECT_COLUMN" else rename_constraint

    def apply(catalog: Catalog) -> Change:
        renamed = rename(catalog, relation.id, old, new)
        return Change(with_fields_kept(ddl, renamed, relation.id, new) if kind == "OBJECT_COLUMN" else renamed)

    ddl.add(partial(with_whole_rows_followed, ddl, relation.id, apply) if kind == "OBJECT_COLUMN" else apply)


# -------------------------------------------------------------------- indexes


def _alter_index(ddl: DdlContext, name: QualifiedName, if_exists: bool, commands: list[pg.AlterTableCmd]) -> None:
    if not commands and is_index(ddl, name):
        return
    table = find_index(ddl, name, if_exists)
    for command in commands:
        if command["subtype"] not in ("AT_SetRelOptions", "AT_ResetRelOptions"):
            raise _unsupported(command, "OBJECT_INDEX")
        for option in options(command["def"]["List"]["items"]).values():
            if option["defname"] == "expire_after":
                apply = partial(_set_expiry, name=name.name, ttl_s=expiry(option) if "arg" in option else None)
            elif is_storage_parameter(option["defname"]):
                is_reset = command["subtype"] == "AT_ResetRelOptions"
                apply = partial(alter_storage, named=bind_storage(ddl, [option]), index=name.name, is_reset=is_reset)
            else:
                raise FeatureNotSupported(f"{option['defname']} cannot be changed", position=option.get("location"))
            if table is not None:
                ddl.add(partial(apply, table=table.id))


def _set_expiry(catalog: Catalog, table: int, name: str, ttl_s: float | None) -> Change:
    return Change(set_expiry(catalog, table, name, ttl_s))


def find_index(ddl: DdlContext, name: QualifiedName, if_exists: bool) -> Table | None:
    """Returns the table of an index. May raise UndefinedObject or UndefinedSchema."""
    if if_exists and name.schema and ddl.names.catalog.schema(ddl.names.database.id, name.schema) is None:
        ddl.notice(f'schema "{name.schema}" does not exist, skipping')
        return None
    path = ddl.names.path(name.schema, name.position)
    entry = ddl.names.catalog.find_index(path, name.name)
    if entry is not None:
        return entry[0]
    if ddl.names.catalog.find(path, name.name) is not None:
        raise WrongObjectType(f'"{name.name}" is not an index', position=name.position, table=name.name)
    if not if_exists:
        raise UndefinedObject(f'index "{name}" does not exist', position=name.position)
    ddl.notice(f'index "{name}" does not exist, skipping')
    return None


# -------------------------------------------------------------------- sequences


def bind_alter_sequence(ddl: DdlContext, node: pg.AlterSeqStmt) -> None:
    """Binds ALTER SEQUENCE."""
    only(ddl, node, "sequence", "options", "missing_ok")
    name = QualifiedName.of(ddl.names, node["sequence"])
    sequence = find(ddl, name, "missing_ok" in node)
    if sequence is not None and not isinstance(sequence, Sequence):
        raise _wrong_type(name, "sequence")
    chosen = sequence_options(node["options"], of_sequence=True)
    if sequence is None:
        return
    if chosen.values or chosen.type or chosen.owner is not None:
        ddl.add(lambda catalog: _alter_sequence(ddl, catalog, sequence.id, chosen))
    if chosen.is_restarted:
        ddl.definition.steps.append(Restart(sequence.id, chosen.restart))


def _alter_sequence(ddl: DdlContext, catalog: Catalog, sequence: int, chosen: SequenceOptions) -> Change:
    catalog = altered(catalog, sequence, chosen)
    if chosen.owner is not None:
        table, column = catalog.sequence(sequence).owner or (0, 0)
        if table and (user := catalog.table(table).column_by_id(column)).identity and user.sequence == sequence:
            raise FeatureNotSupported("cannot change ownership of identity sequence")
        owner = sequence_owner(ddl, catalog, chosen.owner)
        catalog = catalog.with_object(replace(catalog.sequence(sequence), owner=owner))
    return Change(catalog)


def sequence_owner(ddl: DdlContext, catalog: Catalog, path: list[str]) -> tuple[int, int] | None:
    """Returns OWNED BY table.column as ids; None for NONE. Raises WrongObjectType, UndefinedTable or
    UndefinedColumn."""
    if not path:
        return None
    if len(path) not in (2, 3):
        raise WrongObjectType("OWNED BY takes table.column or NONE")
    table = ddl.names_in(catalog).table(path[-2], path[0] if len(path) == 3 else "")
    return table.id, column_of(table, path[-1]).id
