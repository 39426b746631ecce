"""PARTITION BY HASH: the columns by which a cluster shards a table over its groups. query/tables/sharding.py does.

    id PRIMARY KEY, tenant  by (id)         row   t | table | id
    id PRIMARY KEY, tenant  by (tenant)     row   t | table | tenant | id       entry   t | index | id -> tenant | id

The key alone says where a row lies. So hashed columns that the primary key lacks stand before it, as the table's *shard
prefix*, and an index keeps the primary key unique. The definition stays as it was declared.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.collections import require_cappable
from phantomdb.query.catalog.objects import FLEXIBLE_KEY, Place, ShardPrefix, Table
from phantomdb.query.catalog.references import path_of, place_at
from phantomdb.query.catalog.work import Change, MoveRows
from phantomdb.query.errors import DuplicateColumn, InvalidDefinition, UndefinedColumn
from phantomdb.query.support.pattern import pattern

_QUOTED = pattern(r'"(?:[^"]|"")+"')
_CLAUSE_IN_COMMENT = pattern(r'(?:\A|\n)PhantomDB: PARTITION BY HASH \(("(?:[^"]|"")+"(?:, "(?:[^"]|"")+")*)\)\Z')


def set_shard_columns(catalog: Catalog, table: int, columns: Sequence[str]) -> Change:
    """No columns: the table is not sharded. For a collection they are fields, with dots between the steps of a path.
    May raise UndefinedColumn or DuplicateColumn."""
    of = catalog.table(table)
    places: list[Place] = []
    for name in columns:
        if (place := _place_named(of, name)) in places:
            raise DuplicateColumn(f'column "{name}" appears twice in the partition key', table=of.name, column=name)
        places.append(place)
    paths = tuple([place.path for place in places])
    after = replace(of, spread_by=tuple([place.column for place in places]), spread_paths=paths if any(paths) else ())
    require_cappable(after)
    if after == of and not is_sharded_by_row_number(of):
        return Change(catalog)
    return Change(catalog.with_object(after), (MoveRows(table),))


def _place_named(table: Table, name: str) -> Place:
    if table.is_flexible:
        steps = tuple(name.split("."))
        if not all(steps) or name[0] == "$" or any(map(str.isdigit, steps)) or (steps[0] == FLEXIBLE_KEY and steps[1:]):
            raise InvalidDefinition(
                f'a collection cannot be partitioned by "{name}": name _id, or a path of fields outside _id and arrays',
                table=table.name,
            )
        return place_at(table, steps)
    if (column := table.column(name)) is None:
        raise UndefinedColumn(f'column "{name}" named in partition key does not exist', table=table.name, column=name)
    return Place(column.id)


def shard_places(table: Table) -> tuple[Place, ...]:
    """The columns or fields of PARTITION BY HASH."""
    return tuple(map(Place, table.spread_by, table.spread_paths or [()] * len(table.spread_by)))


def shard_names(table: Table) -> list[str]:
    """The names from which set_shard_columns() makes the table's clause."""
    return [".".join(map(str, path_of(table, place))) for place in shard_places(table)]


def is_sharded_by_partitions(table: Table) -> bool:
    """Whether its PARTITION BY HASH is also PostgreSQL's, with partitions."""
    own = table.partitioning
    return own is not None and own.strategy == "hash" and [part.text for part in own.key] == shard_names(table)


def comment_with_clause(table: Table) -> str:
    """The comment that pg_dump gets for a sharded table. PostgreSQL has no place for the clause: there a table with
    PARTITION BY holds no rows. But it takes any comment, so the dump loads into both. A table with partitions by the
    same columns needs none, since its dump has the clause itself."""
    if is_sharded_by_partitions(table):
        return table.comment
    names = ", ".join(['"' + name.replace('"', '""') + '"' for name in shard_names(table)])
    return table.comment + "\n" * bool(table.comment) + f"PhantomDB: PARTITION BY HASH ({names})"


def clause_in_comment(text: str) -> tuple[str, list[str]]:
    """The inverse of comment_with_clause(): (the comment, the names in its clause); no names if it has none."""
    if (found := _CLAUSE_IN_COMMENT.search(text)) is None:
        return text, []
    return text[: found.start()], [name[1:-1].replace('""', '"') for name in _QUOTED.findall(found[1])]


def is_sharded_by_row_number(table: Table) -> bool:
    """Whether the table has no primary key, and got its clause from release 0.2.0 or beside a node of that release,
    which knows no shard prefix. Its hidden row number is hashed, whichever columns the clause names."""
    return bool(table.spread_by) and table.has_hidden_key and table.shard_prefix is None


def with_shard_prefix(catalog: Catalog, table: Table) -> Table:
    """The table with the shard prefix that its clause and its primary key call for."""
    places = tuple([place for place in shard_places(table) if place.path or place.column not in table.primary_key])
    prefix = ShardPrefix(places) if places else None
    if places and not table.has_hidden_key:
        if (old := table.shard_prefix) is not None and old.index:
            prefix = replace(old, places=places)
        else:
            prefix = ShardPrefix(places, catalog.new_id(), catalog.new_id(), catalog.new_id())
    return table if prefix == table.shard_prefix else replace(table, shard_prefix=prefix)


def require_unused(table: Table, column: int) -> None:
    """Raises InvalidDefinition if the column, which is to be dropped, is one of PARTITION BY HASH."""
    if column in table.spread_by:
        name = table.column_by_id(column).name
        raise InvalidDefinition(
            f'cannot drop column "{name}" because it is part of the partition key of relation "{table.name}"',
            table=table.name,
            column=name,
            detail=f"Run ALTER TABLE {table.name} REMOVE PARTITIONING first.",
        )
