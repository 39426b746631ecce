"""The options of collections and views: create, collMod and convertToCapped set them, listCollections shows them."""

from __future__ import annotations

import logging
from collections.abc import Mapping
from typing import TYPE_CHECKING

from bson.json_util import RELAXED_JSON_OPTIONS, dumps, loads

from phantomdb.frontends.document import sharding
from phantomdb.frontends.document.collation import document_of, locale_of
from phantomdb.frontends.document.commands import indexes, views
from phantomdb.frontends.document.commands.arguments import collection_name, flag, integer, one_of, options_of
from phantomdb.frontends.document.errors import InvalidOptions, NamespaceExists, NamespaceNotFound, TypeMismatch
from phantomdb.frontends.document.filters.validators import LOGGER, Validator
from phantomdb.frontends.document.indexes.definitions import id_definition
from phantomdb.frontends.document.storage.documents import RowDocuments
from phantomdb.frontends.document.storage.names import create, find, find_view, is_listed, pipeline_of, schemas
from phantomdb.frontends.document.storage.tables import default_locale, document_table, is_of_id
from phantomdb.plugin import Definitions, PipelineView, Role, RowStore, Table

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document
    from phantomdb.plugin import Catalog, RowTransaction, Session

CAP_BYTES_MAX = 1 << 50
CAP_COUNT_MAX = (1 << 31) - 1  # MongoDB shows it for a max of 0 or less, which means no limit
_LEVELS, _ACTIONS = ("strict", "moderate", "off"), ("error", "warn")
_VALIDATION = ("validator", "validationLevel", "validationAction")
_OF_VIEWS = ("viewOn", "pipeline")
_IMAGES = "changeStreamPreAndPostImages"  # they are always available
_OF_CREATE = (*_VALIDATION, *_OF_VIEWS, _IMAGES, "capped", "size", "max", "collation", "shard_key")
_OF_CHANGE = (*_VALIDATION, *_OF_VIEWS, _IMAGES, "cappedSize", "cappedMax", "index")


# -------------------------------------------------------------------- listing


def listed(session: Session, catalog: Catalog) -> list[Table | PipelineView]:
    """The collections, SQL tables and views that the session is told of."""
    path, by_name = schemas(session, catalog), dict[str, Table | PipelineView]()
    for table in (table for schema in path for table in catalog.tables(schema)):
        if is_listed(session, catalog, table):
            by_name.setdefault(table.name, table)
    for view in (view for schema in path for view in catalog.pipeline_views(schema)):
        if find_view(session, catalog, view.name) is view and views.is_listed(session, catalog, view):
            by_name[view.name] = view
    return list(by_name.values())


def described(item: Table | PipelineView) -> Document:
    """An entry of listCollections."""
    is_view = isinstance(item, PipelineView)
    return {"name": item.name, "type": "view" if is_view else "collection", "options": _options(item)}


def _options(item: Table | PipelineView) -> Document:
    if isinstance(item, PipelineView):
        collation = {"collation": document_of(item.collation)} if item.collation else {}
        return {"viewOn": item.source, "pipeline": pipeline_of(item), **collation}
    cap, locale = item.cap, default_locale(item)
    options = {
        **({} if cap is None else {"capped": True, "size": cap.size, "max": cap.count}),
        "validator": item.validator and loads(item.validator),
        "validationLevel": item.validation_level,
        "validationAction": item.validation_action,
        "collation": locale and document_of(locale),
    }
    return {name: value for name, value in options.items() if value}


# -------------------------------------------------------------------- create


def create_collection(session: Session, name: str, given: Mapping[str, object], *, may_exist: bool) -> None:
    """Creates a collection or a view. Raises NamespaceExists if the name is taken; with `may_exist` only if the options
    differ."""
    options = options_of("create", given, _OF_CREATE)
    shard_key, wanted = options.get("shard_key"), _wanted(session, options)
    if shard_key is not None and "viewOn" in wanted:
        raise InvalidOptions("option not supported on a view: shard_key")
    locale = locale_of(options.get("collation")) or ""

    def work(rows: RowTransaction) -> None:
        old = find_view(session, rows.catalog, name) or find(session, rows.catalog, name)
        if old is not None:
            is_open = old in listed(session, rows.catalog)
            if not (may_exist and is_open and shard_key is None and _are_same(_options(old), wanted)):
                raise NamespaceExists(f"collection {name} already exists{', with other options' if may_exist else ''}")
        elif "viewOn" in wanted:
            views.create(session, rows, name, wanted["viewOn"], wanted["pipeline"], locale)
        else:
            _create_table(session, rows, name, wanted, locale)
            if shard_key is not None and (table := find(session, rows.catalog, name)) is not None:
                sharding.shard(session, rows, table, shard_key)

    session.run_statement(work)


def _wanted(session: Session, options: Mapping[str, object]) -> Document:
    """The checked options of create, as _options() will show them."""
    wanted = _validation(options)
    if flag("capped", options.get("capped", False)):
        if "size" not in options:
            raise InvalidOptions("the 'size' field is required when 'capped' is true")
        wanted |= {"capped": True, "size": _cap_size("size", options["size"])}
        wanted |= {"max": _cap_count("max", options["max"])} if "max" in options else {}
    elif "size" in options or "max" in options:
        raise InvalidOptions("the 'capped' field needs to be true when either the 'size' or 'max' fields are present")
    wanted = {name: value for name, value in wanted.items() if value}
    if "viewOn" in options:
        if wanted:
            raise InvalidOptions(f"option not supported on a view: {next(iter(wanted))}")
        wanted = {"viewOn": views.checked_source(options["viewOn"]), "pipeline": options.get("pipeline", [])}
    elif "pipeline" in options:
        raise InvalidOptions("'pipeline' requires 'viewOn' to also be specified")
    locale = locale_of(options.get("collation"))
    return {**wanted, "collation": document_of(locale)} if locale else wanted


def _are_same(options: Document, others: Document) -> bool:
    """Compares them as they are stored, and takes a default for the same whether it is stated or not."""
    defaults = {"validationLevel": _LEVELS[0], "validationAction": _ACTIONS[0], "max": CAP_COUNT_MAX}
    return bool(loads(_text(defaults | options)) == loads(_text(defaults | others)))


def _create_table(session: Session, rows: RowTransaction, name: str, wanted: Document, locale: str) -> None:
    table = create(session, rows, name, _text(wanted["validator"]) if "validator" in wanted else "")
    if locale:
        Definitions(session, rows).create_index(table.id, id_definition(table, locale))
    level, action = wanted.get("validationLevel", ""), wanted.get("validationAction", "")
    if level or action:
        Definitions(session, rows).set_validation(table.id, level, action)
    if "capped" in wanted:
        Definitions(session, rows).set_cap(table.id, wanted["size"], wanted.get("max", 0))


def _validation(options: Mapping[str, object]) -> Document:
    """The checked options of validation that are given. Raises the errors of a filter."""
    checked: Document = {}
    if "validator" in options:
        if not isinstance(options["validator"], Mapping):
            raise TypeMismatch("the field 'validator' must be an object")
        checked["validator"] = Validator(options["validator"]).specification
    for name, choices in (("validationLevel", _LEVELS), ("validationAction", _ACTIONS)):
        if name in options:
            checked[name] = one_of(name, options[name], choices)
    return checked


def _text(document: Mapping[str, object]) -> str:
    return dumps(document, json_options=RELAXED_JSON_OPTIONS)


def _cap_size(name: str, value: object) -> int:
    return integer(name, value, 1, CAP_BYTES_MAX)


def _cap_count(name: str, value: object) -> int:
    count = integer(name, value, most=CAP_COUNT_MAX)
    return count if count > 0 else CAP_COUNT_MAX


def run_create(session: Session, command: Mapping[str, object]) -> Document:
    create_collection(session, collection_name(command["create"]), command, may_exist=True)
    return {}


# -------------------------------------------------------------------- changes


def run_change(session: Session, command: Mapping[str, object]) -> Document:
    """collMod. All of its options take effect, or none."""
    name, options = collection_name(command["collMod"]), options_of("collMod", command, _OF_CHANGE)

    def work(rows: RowTransaction) -> Document:
        view = find_view(session, rows.catalog, name)
        if view is None and (table := find(session, rows.catalog, name)) is not None:
            return _change_table(session, rows, table, options)
        if view is None:
            raise NamespaceNotFound(f"ns does not exist: {name}")
        if others := [option for option in options if option not in _OF_VIEWS]:
            raise InvalidOptions(f"option not supported on a view: {others[0]}")
        source = views.checked_source(options.get("viewOn", view.source))
        views.change(session, rows, view, source, options.get("pipeline", pipeline_of(view)))
        return {}

    return session.run_statement(work)


def _change_table(session: Session, rows: RowTransaction, table: Table, options: Mapping[str, object]) -> Document:
    if others := [option for option in options if option in _OF_VIEWS]:
        raise InvalidOptions(f"option only supported on a view: {others[0]}")
    if any(option != _IMAGES for option in options) and not session.identity.rights.owns(table):
        session.identity.require(Role.ADMIN, "run DDL")  # before an error tells of indexes or documents
    if any(option in options for option in _VALIDATION):
        _change_validation(session, rows, table, options)
    if "cappedSize" in options or "cappedMax" in options:
        if table.cap is None:
            raise InvalidOptions("Collection must be capped.")
        size = _cap_size("cappedSize", options.get("cappedSize", table.cap.size))
        count = _cap_count("cappedMax", options["cappedMax"]) if "cappedMax" in options else table.cap.count
        Definitions(session, rows).set_cap(table.id, size, count)
    if "index" in options:
        return indexes.change(session, rows, rows.catalog.table(table.id), options["index"])
    return {}


def _change_validation(session: Session, rows: RowTransaction, table: Table, options: Mapping[str, object]) -> None:
    """Changes the validator of a collection. As in MongoDB, its level and action are shown from now on, even if they
    are the defaults."""
    if not table.is_flexible:
        raise InvalidOptions(f"{table.name} is a SQL table, whose rules are constraints: use ALTER TABLE")
    present = {
        "validationLevel": table.validation_level or _LEVELS[0],
        "validationAction": table.validation_action or _ACTIONS[0],
    }
    wanted = _validation({**present, **options})
    validator = None if "validator" not in wanted else _text(wanted["validator"]) if wanted["validator"] else ""
    Definitions(session, rows).set_validation(
        table.id, wanted["validationLevel"], wanted["validationAction"], validator
    )


def run_convert(session: Session, command: Mapping[str, object]) -> Document:
    """convertToCapped. As in MongoDB, the newest documents stay, and no index but that of _id."""
    name, options = collection_name(command["convertToCapped"]), options_of("convertToCapped", command, ("size",))
    if integer("size", options.get("size", 0)) <= 0:
        raise InvalidOptions("Capped collection size must be greater than zero")
    size = _cap_size("size", options["size"])

    def work(rows: RowTransaction) -> None:
        table = find(session, rows.catalog, name)
        if table is None:
            raise NamespaceNotFound(f"source collection {session.name}.{name} does not exist")
        if not table.is_flexible:
            raise InvalidOptions(f"{name} is a SQL table, which cannot be capped")
        for index in table.indexes:
            if not is_of_id(index, table):
                Definitions(session, rows).drop_index(table.id, index.name)
        Definitions(session, rows).set_cap(table.id, size, 0)
        capped = document_table(session.engine, rows.catalog.table(table.id))
        documents = RowDocuments(RowStore(rows.unguarded, capped.layout), session.engine, capped)
        documents.fit_to_cap(is_logged=table.cap is not None)
        if table.cap is None:
            logging.getLogger(LOGGER).warning(
                "the order of the inserts into %r is not known: its cap removes the lowest _id first", name
            )

    session.run_statement(work)
    return {}
