"""Writes the rows of a mutation, with the rows of relations inside them.

    insertFlight(rows: [{id: 9  airline: {code: "ZZ" ...}  booking: [{passenger: "Ada"}]}])     new rows with a new row
    updateFlightById(id: 9, set: {
      airline: {connect: {name: {eq: "Zed"}}}                   the row it refers to: insert, connect, update or delete
      booking: {delete: {}  insert: [{passenger: "Bob"}]} })    rows that refer to it: the same actions, for several

New rows are written as INSERTs one after the other would write them: the rows that they refer to, then the rows
themselves, then those of each relation that refers to them. The columns between them are filled in. The AFTER triggers
of one INSERT run before the next begins. Without triggers nothing can tell the INSERTs apart, so they share their
check of the constraints, and rows may refer to each other in a circle.

For existing rows, each action on related rows is a statement of its own, row by row. Deletions come first, then
updates, connections and insertions, so that no new row is deleted. A new row with _upsertBy is a statement of its own,
too, and so is each row of a junction table that connects two rows."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from graphql import GraphQLError

from phantomdb.plugin import InsufficientPrivilege, QueryError, RowNotWanted, RowStatement, Type, plan

from ..library import VariableValues
from ..limits import TOO_MANY_ROWS, Meter
from ..planning.compiler import Arguments, Compiler, RowSource, Run, Selection
from ..planning.conditions import Slot, has_key
from ..planning.slots import type_of, with_slots
from ..schema.base import SchemaBase
from ..schema.inputs import UPSERT_BY, takes_upsert_by
from ..schema.model import Attribute, Entity, Junction, Relation
from .basic import has_related, require_conditions, where
from .columns import Row, Values, columns_of, name_column
from .combinations import changes_of, combinations_of, combined

Written = list[tuple[bytes, Row]]  # (row key, row)


class MutationWriter:
    """Runs the statements of one field."""

    def __init__(self, run: Run, schema: SchemaBase) -> None:
        self._run, self._schema = run, schema
        self._statement = RowStatement(run.rows)
        self._counts: dict[int, int] = {}
        self._has_steps = False

    def finish(self, entity: Entity, keys: list[bytes]) -> list[bytes]:
        """Checks all constraints that are not deferred. Returns the keys of the rows that still exist."""
        self._statement.finish()
        for table, count in self._counts.items():
            self._run.session.engine.statistics.note(table, count)
        if not self._has_steps:
            return keys
        layout = self._run.rows.layout(entity.table.id)  # actions on relations may have deleted some
        return [key for key in keys if self._run.rows.get(layout, key) is not None]

    def _step(self) -> None:
        """Begins the statement of an action on related rows."""
        self._end_statement()
        self._has_steps = True

    def _end_statement(self) -> None:
        self._statement.finish()
        self._statement = RowStatement(self._run.rows)

    def _note(self, entity: Entity, count: int) -> None:
        table = entity.relation.id
        self._counts[table] = self._counts.get(table, 0) + count

    # ---------------------------------------------------------------- new rows

    def insert(
        self, entity: Entity, rows: Sequence[Arguments], links: Sequence[Values] | None = None, may_skip: bool = False
    ) -> Written:
        """Inserts rows, and the rows of their relations. `links`: for each, the values that refer to its outer row.
        `may_skip`: a row that a trigger does not want is left out, and is no error."""
        self._note(entity, len(rows))
        require_room(self._run, self._schema, len(rows))
        columns = columns_of(entity)
        values = list(map(columns.values_of, rows))
        if links:
            for own, link in zip(values, links, strict=True):
                own.update(link)
        named = set[str]().union(*rows) if entity.relations else ()
        for relation in columns.parents:
            if relation.name in named:
                self._insert_parents(relation, [item.get(relation.name) for item in rows], values)
        written: Written = []
        kept: list[Arguments] = []
        for item, own in zip(rows, values, strict=True):
            is_upsert = item.get(UPSERT_BY) is not None and takes_upsert_by(entity)
            new = self._found_or_new(entity, item[UPSERT_BY], own) if is_upsert else self._new(entity, own)
            if new is not None:
                written.append(new)
                kept.append(item)
            elif not may_skip or any(action is not None for action in _of_parents(entity, item)):
                raise RowNotWanted(table=entity.table.name)  # which also takes back the parents
        if entity.table.triggers:
            self._end_statement()
        for relation in columns.children:
            if (name := relation.name) not in named:
                continue
            if relation.junction is not None:
                for item, (_, row) in zip(kept, written, strict=True):
                    self._write_links(entity, relation, relation.junction, item.get(name) or {}, row)
            else:
                self._insert_children(entity, relation, [item.get(name) for item in kept], written)
        return written

    def _new(self, entity: Entity, values: Values, arbiter: int | None = None) -> tuple[bytes, Row] | None:
        """Inserts one row as TableWriter.insert() does."""
        columns = columns_of(entity)
        columns.require_unomitted("insert", values)
        writer = self._statement.writer(entity.relation.id)
        row = writer.insert(columns.changed(None, values), arbiter)
        return None if row is None else (writer.last_key, row)

    def _replaced(self, entity: Entity, key: bytes, old: Row, values: Values) -> tuple[bytes, Row] | None:
        """Updates one row that the request has named, so that a policy's refusal is an error. None: a trigger keeps it
        as it is, or the statement has changed it before."""
        columns = columns_of(entity)
        columns.require_unomitted("update", values)
        writer = self._statement.writer(entity.table.id)
        if (row := writer.update(key, old, columns.changed(old, values))) is not None:
            return writer.last_key, row
        if writer.may_update(key):
            return None
        raise InsufficientPrivilege(
            f'row-level security policy for table "{entity.table.name}" does not let the role update this row',
            table=entity.table.name,
        )

    def _new_unless_held(
        self, entity: Entity, index: int, values: Values, holder: bytes | None
    ) -> tuple[bytes, Row, bool] | None:
        """Inserts a row unless one has its key. Returns (row key, row, whether it is new); None: a trigger does not
        want it. `holder`: the row with the key as given. Without one, the key counts that defaults and triggers make of
        it, as for ON CONFLICT."""
        if holder is None:
            if (new := self._new(entity, values, None if _draws_key(entity, index, values) else index)) is not None:
                return *new, True
            if (holder := self._statement.writer(entity.table.id).conflict) is None:
                return None
        if (old := self._row(entity, holder)) is not None:
            return holder, old, False
        new = self._new(entity, values)  # raises UniqueViolation if policies hide the row
        return None if new is None else (*new, True)

    def _found_or_new(self, entity: Entity, index: int, values: Values) -> tuple[bytes, Row] | None:
        """Inserts a row, or updates the one that has its key. If nothing but the key is given, that row is only read,
        which needs no right to update it."""
        [attributes] = [key.attributes for key in entity.keys if key.index == index]
        places = [(item.column, item.path) for item in attributes]
        wanted = [values.get(place) for place in places]
        self._step()
        keys = [] if None in wanted else self._search(entity, {}, attributes, wanted)
        if (found := self._new_unless_held(entity, index, values, keys[0] if keys else None)) is None:
            return None
        key, row, is_new = found
        if is_new or not (others := _without(values, places)):
            return key, row
        grants = entity.grants
        if grants is not None and not {(item.column, item.path) for item in grants.updated.values()}.issuperset(others):
            raise InsufficientPrivilege(
                f"{entity.name} has a row with this key, and not all given fields may be updated: give only the key",
                table=entity.table.name,
            )
        return self._replaced(entity, key, row, others)

    def _insert_parents(
        self, relation: Relation, parents: Sequence[Arguments | None], values: Sequence[Values]
    ) -> None:
        """Inserts the parent of each row that has one, and makes the row's `values` refer to it."""
        target = self._schema.entities[relation.target]
        given = [(parent, own) for parent, own in zip(parents, values, strict=True) if parent is not None]
        if given:
            written = self.insert(target, [parent for parent, _ in given])
            for (_, own), (_, row) in zip(given, written, strict=True):
                _refer(relation, own, target, row)

    def _insert_children(self, entity: Entity, relation: Relation, children: Sequence[Any], written: Written) -> None:
        """Inserts related rows. `children` has, for each written row, what the request has under the relation."""
        rows: list[Arguments] = []
        links: list[Values] = []
        for below, (_, row) in zip(children, written, strict=True):
            if below is not None:
                own = below if relation.is_list else [below]
                rows += own
                links += [_link(entity, row, relation)] * len(own)
        if rows:
            self.insert(self._schema.entities[relation.target], rows, links)

    def upsert(self, entity: Entity, rows: Sequence[Arguments], index: int, may_skip: bool = False) -> Written:
        """Inserts rows, or updates the rows with the same key. `may_skip`: as for insert()."""
        written: Written = []
        self._note(entity, len(rows))
        require_room(self._run, self._schema, len(rows))
        before: list[tuple[Arguments, Row | None]] = []
        places = [(item.column, item.path) for key in entity.keys if key.index == index for item in key.attributes]
        given = [self._with_references(entity, item) for item in rows]
        writer = self._statement.writer(entity.table.id)
        for item, values in zip(rows, given, strict=True):
            wanted = tuple([values.get(place) for place in places])
            holder = None if None in wanted else writer.holder(index, wanted)
            held = None if holder is None else writer.get(holder)
            found = (holder, held, False) if holder and held else self._new_unless_held(entity, index, values, None)
            new = old = None
            if found is not None:
                key, row, is_new = found
                old = None if is_new else row
                new = (key, row) if is_new else self._replaced(entity, key, row, _without(values, places))
                if new is None and any(key == earlier for earlier, _ in written):
                    raise GraphQLError("two of the rows have the same key")
            if new is not None:
                written.append(new)
                before.append((item, old))
            elif not may_skip or _inserts_parent(entity, item):
                raise RowNotWanted(table=entity.table.name)
        for item, old in before:
            self._require_deleted_parents_visible(entity, item, old)
        for (item, old), (_, row) in zip(before, written, strict=True):
            self._write_related(entity, item, old, row)
        return written

    # ---------------------------------------------------------------- existing rows

    def update(self, entity: Entity, keys: Sequence[bytes], arguments: Arguments) -> list[bytes]:
        """Updates rows and returns their new keys. `arguments`: as changes_of() gives them."""
        changes, columns = arguments["set"], columns_of(entity)
        has_related = not entity.relations.keys().isdisjoint(changes) and any(map(changes.get, entity.relations))
        if len(keys) > 1 and (
            name := next(
                (
                    name
                    for name, relation in entity.relations.items()
                    if not (relation.refers or relation.junction) and (changes.get(name) or {}).get("connect")
                ),
                None,
            )
        ):
            raise GraphQLError(f"{name}: a row cannot be connected to {len(keys)} rows")
        has_parent = has_related and _inserts_parent(entity, changes)
        if has_parent and not any(map(self._statement.writer(entity.table.id).may_update, keys)):
            return []
        values = self._with_references(entity, changes)
        columns.require_unomitted("update", values)
        writer = self._statement.writer(entity.relation.id)
        steps = combinations_of(entity, arguments, values)
        written: list[bytes] = []
        updated: list[tuple[Row, Row]] = []  # only if they are needed: there may be millions
        for key in keys:
            if (old := writer.get(key)) is None:
                continue
            new = values | _combined(entity, steps, old) if steps else values
            if (row := writer.update(key, old, columns.changed(old, new))) is not None:
                written.append(writer.last_key)
                if has_related:
                    updated.append((old, row))
        if has_parent and not written:
            raise RowNotWanted(table=entity.table.name)  # which takes back the parent
        self._note(entity, len(written))
        for old, _ in updated:
            self._require_deleted_parents_visible(entity, changes, old)
        for old, row in updated:
            self._write_related(entity, changes, old, row)
        return written

    def delete(self, entity: Entity, keys: Sequence[bytes]) -> set[bytes]:
        """Returns the keys of the rows that a trigger has kept."""
        writer = self._statement.writer(entity.table.id)
        kept = {key for key in keys if not writer.delete(key) and writer.get(key) is not None}
        self._note(entity, len(keys) - len(kept))
        return kept

    # ---------------------------------------------------------------- relations of existing rows

    def _with_references(self, entity: Entity, inputs: Arguments) -> Values:
        """The values of a row, including the references to the rows that it is connected to."""
        columns = columns_of(entity)
        values = columns.values_of(inputs)
        for relation in columns.parents:
            if inputs.get(relation.name):
                [(verb, what)] = inputs[relation.name].items()
                target = self._schema.entities[relation.target]
                if verb == "insert":
                    [(_, parent)] = self.insert(target, [what])
                    _refer(relation, values, target, parent)
                elif verb == "connect":
                    _refer(relation, values, target, self._one(target, what)[1])
                elif verb == "delete" and what:
                    _refer(relation, values, target, None)
        return values

    def _write_related(self, entity: Entity, inputs: Arguments, old: Row | None, row: Row) -> None:
        """Runs the actions on the relations of a row, after the row is written. `old`: the row before that."""
        for name, relation in entity.relations.items():
            actions, target = inputs.get(name), self._schema.entities[relation.target]
            if not actions:
                continue
            if relation.junction is not None:
                self._write_links(entity, relation, relation.junction, actions, row)
            elif not relation.refers:
                self._write_children(target, relation, actions if relation.is_list else _as_lists(actions), entity, row)
            elif actions.get("update") is not None:
                self._step()
                self.update(target, self._related(target, relation, entity, row), {"set": actions["update"]})
            elif actions.get("delete") and old is not None:
                self._step()
                if self.delete(target, self._related(target, relation, entity, old)):
                    raise _parent_stays(relation)

    def _require_deleted_parents_visible(self, entity: Entity, inputs: Arguments, old: Row | None) -> None:
        """Must precede all deletions, since rows may share a parent, and a deleted one looks like a hidden one."""
        columns = columns_of(entity)
        for relation in columns.parents:
            target = self._schema.entities[relation.target]
            if old is not None and (inputs.get(relation.name) or {}).get("delete") and target.table.has_row_security:
                is_linked = all(columns.value_of(old, item) is not None for item in relation.attributes)
                if is_linked and not self._related(target, relation, entity, old):
                    raise _parent_stays(relation)

    def _write_children(self, target: Entity, relation: Relation, actions: Arguments, entity: Entity, row: Row) -> None:
        link = _link(entity, row, relation)
        if actions.get("delete") is not None:
            self._step()
            self.delete(target, self._related(target, relation, entity, row, actions["delete"]))
        for item in actions.get("update") or ():
            self._step()
            self.update(target, self._related(target, relation, entity, row, item["where"]), changes_of(item))
        for wanted in actions.get("connect") or ():
            self._step()
            key, child = self._one(target, wanted)
            new = columns_of(target).changed(child, link)
            if new == list(child):  # connected already, whether or not this is done
                self._statement.writer(target.table.id).update(key, child, new)
            elif self._replaced(target, key, child, link) is None:
                raise RowNotWanted(table=target.table.name)
        if actions.get("insert"):
            self._step()
            self.insert(target, actions["insert"], [link] * len(actions["insert"]))

    def _write_links(
        self, entity: Entity, relation: Relation, junction: Junction, actions: Arguments, row: Row
    ) -> None:
        """Runs the actions on a many-to-many relation of a row. Rows that are connected already stay so."""
        between, target = self._schema.entities[junction.table], self._schema.entities[relation.target]
        own = [columns_of(entity).value_of(row, item) for item in relation.attributes]
        for action, verb in (("disconnect", "delete"), ("connect", "insert"), ("insert", "insert")):
            if actions.get(action) is not None and verb not in between.verbs:
                raise InsufficientPrivilege(
                    f"{relation.name}: {action} needs the right to {verb} rows of {between.name}"
                )
        if actions.get("disconnect") is not None and None not in own:
            self._step()
            self.delete(
                between, self._search(between, actions["disconnect"], relation.target_attributes, own, junction)
            )
        others = []
        for wanted in actions.get("connect") or ():
            self._step()
            others.append(self._one(target, wanted)[1])
        if actions.get("insert"):
            self._step()
            others += [new for _, new in self.insert(target, actions["insert"])]
        places = (*relation.target_attributes, *junction.onward.attributes)
        for other in others:
            values = own + [columns_of(target).value_of(other, item) for item in junction.onward.target_attributes]
            link: Values = {}
            for item, value in zip(places, values, strict=True):  # the references may share a column, such as a tenant
                if value is None or link.setdefault((item.column, item.path), value) != value:
                    raise GraphQLError(f"{relation.name}: the rows cannot be connected: {item.name} is null or differs")
            self._step()
            if not self._search(between, {}, places, values):
                self._note(between, 1)
                require_room(self._run, self._schema, 1)
                if self._new(between, link) is None:
                    raise RowNotWanted(table=between.table.name)

    def _row(self, entity: Entity, key: bytes) -> Row | None:
        return self._run.rows.get(self._run.rows.layout(entity.table.id), key)

    def _related(
        self, target: Entity, relation: Relation, entity: Entity, row: Row, conditions: Arguments | None = None
    ) -> list[bytes]:
        """Keys of the rows that are related to a row and pass a where."""
        values = [columns_of(entity).value_of(row, own) for own in relation.attributes]
        return [] if None in values else self._search(target, conditions or {}, relation.target_attributes, values)

    def _one(self, entity: Entity, conditions: Arguments) -> tuple[bytes, Row]:
        """The single row that passes a where."""
        keys = self._search(entity, conditions)
        row = self._row(entity, keys[0]) if len(keys) == 1 else None
        if row is None:
            raise GraphQLError(f"connect takes one row of {entity.name}, and {len(keys)} pass")
        return keys[0], row

    def _search(
        self,
        entity: Entity,
        conditions: Arguments,
        attributes: Sequence[Attribute] = (),
        values: Sequence[object] = (),
        junction: Junction | None = None,
    ) -> list[bytes]:
        """Keys of the rows that have the values and pass a where. If they are those of a `junction`, the rows that they
        lead to must pass it."""
        tested = entity if junction is None else self._schema.entities[junction.onward.target]
        parameters, types = list(values), tuple(map(_parameter_type, attributes, values))
        test, structure = with_slots(conditions, self._schema.inputs.where(tested), parameters)
        searches, key = self._schema.searches, (entity.relation.id, structure, attributes, types, junction)
        query = searches.get(key)
        if query is None:
            require_conditions(tested, conditions, self._schema)
            compiler = Compiler(self._schema, {}, VariableValues({}, {}), Meter(self._schema.limits), len(parameters))
            rows = Selection(RowSource(compiler, entity))
            rows.output_index(rows.source.column(plan.ROW_KEY))
            builder = compiler.builder
            links = [
                has_key(builder, rows.source.value(item), Slot(index), type_)
                for index, (item, type_) in enumerate(zip(attributes, types, strict=True))
            ]
            passes = where(rows.source, test) if junction is None else has_related(rows.source, junction.onward, test)
            query = rows.query(rows.node(builder.both(*links, passes), (), None, None))
            searches.put(key, query)
        result = self._run.session.executor.execute(query, self._run.rows, parameters, "")
        return [key for (key,) in result.fetchall()]


def _draws_key(entity: Entity, index: int, values: Values) -> bool:
    """Whether a sequence gives a new row a part of the key. A row that has this key is then an unrelated one."""
    return any(
        (item.column, item.path) not in values and entity.table.column_by_id(item.column).sequence is not None
        for key in entity.keys
        if key.index == index
        for item in key.attributes
    )


def _of_parents(entity: Entity, inputs: Arguments) -> list[Arguments | None]:
    """What a request has under each relation to a row that the entity refers to."""
    return [inputs.get(relation.name) for relation in columns_of(entity).parents]


def _inserts_parent(entity: Entity, changes: Arguments) -> bool:
    return any(action and "insert" in action for action in _of_parents(entity, changes))


def _parent_stays(relation: Relation) -> GraphQLError:
    """An error, because the reference is already null, and has to be taken back."""
    return GraphQLError(
        f"{relation.name}: a policy or a trigger keeps the row; to disconnect it, set the column to null"
    )


def _parameter_type(item: Attribute, value: object) -> Type:
    """The stored value of a column has the column's type, whatever its class."""
    return type_of(value) if item.path or item.type.is_primitive else item.type


def require_room(run: Run, schema: SchemaBase, count: int) -> None:
    """Counts rows that a request gives against its limit."""
    run.written_rows += count
    most = schema.limits.written_rows
    if most is not None and run.written_rows > most:
        raise GraphQLError(f"a request may write {most} rows", extensions={"code": TOO_MANY_ROWS})


def _combined(entity: Entity, steps: Sequence[tuple[str, Attribute, object]], old: Row) -> Values:
    """The values that combinations_of() give a row."""
    columns, results = columns_of(entity), Values()
    for kind, item, operand in steps:
        try:
            results[item.column, item.path] = combined(kind, item, columns.value_of(old, item), operand)
        except QueryError as error:
            name_column(error, entity, item)
            raise
    return results


def _as_lists(actions: Arguments) -> dict[str, object]:
    """The action on the single row that refers to another, in the form of actions on several rows."""
    [(verb, what)] = actions.items()
    match verb:
        case "delete":
            return {"delete": {}} if what else {}
        case "update":
            return {"update": [{"where": {}, "set": what}]}
    return {verb: [what]}


def _link(entity: Entity, row: Row, relation: Relation) -> Values:
    """The values of a relation's attributes in rows that refer to `row`."""
    return {
        (other.column, other.path): columns_of(entity).value_of(row, own)
        for own, other in zip(relation.attributes, relation.target_attributes, strict=True)
    }


def _without(values: Values, places: Sequence[tuple[int, tuple[str, ...]]]) -> Values:
    """An upsert does not assign the key by which it has found the row: the role need not be allowed to."""
    return {place: value for place, value in values.items() if place not in places}


def _refer(relation: Relation, values: Values, target: Entity, row: Row | None) -> None:
    """Sets the values of a new row that refer to `row`."""
    for own, other in zip(relation.attributes, relation.target_attributes, strict=True):
        if (own.column, own.path) in values:
            raise GraphQLError(f"{relation.name} and {own.name} are both given: leave one of them out")
        values[own.column, own.path] = None if row is None else columns_of(target).value_of(row, other)
