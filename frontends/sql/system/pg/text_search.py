"""pg_catalog: the parser, the dictionaries and the configurations of text search. Without the library, only users'
own configurations are listed."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from phantomdb.frontends.sql.system.built_ins import oid_of_name_alone
from phantomdb.frontends.sql.system.ownership import owner_oid
from phantomdb.frontends.sql.system.table import Row, VirtualContext, table
from phantomdb.query.catalog.objects import SearchConfiguration
from phantomdb.query.catalog.search_configurations import (
    CONFIGURATION_OIDS,
    DICTIONARY_OIDS,
    PARSER,
    PARSER_OID,
    SIMPLE,
    TEMPLATE_OIDS,
    UNACCENT,
    UNACCENT_OID,
    configuration,
    dictionary,
)
from phantomdb.query.support.library_contents import has_library
from phantomdb.query.types.user_oids import oid


def _present(oids: Mapping[str, int]) -> Iterable[tuple[str, int]]:
    return oids.items() if has_library() else ()


@table(
    "pg_catalog.pg_ts_parser",
    """oid oid, prsname name, prsnamespace oid=11, prsstart regproc, prstoken regproc, prsend regproc,
    prsheadline regproc, prslextype regproc""",
)
def _parsers(_context: VirtualContext) -> Iterator[Row]:
    steps = {f"prs{step}": oid_of_name_alone(f"prsd_{step}") for step in ("start", "end", "headline", "lextype")}
    for name, number in _present({PARSER: PARSER_OID}):
        yield {"oid": number, "prsname": name, "prstoken": oid_of_name_alone("prsd_nexttoken"), **steps}


@table(
    "pg_catalog.pg_ts_template",
    "oid oid, tmplname name, tmplnamespace oid=11, tmplinit regproc, tmpllexize regproc",
)
def _templates(_context: VirtualContext) -> Iterator[Row]:
    for name, number in _present(TEMPLATE_OIDS):
        steps = {f"tmpl{step}": oid_of_name_alone(f"d{name}_{step}") for step in ("init", "lexize")}
        yield {"oid": number, "tmplname": name, **steps}


@table(
    "pg_catalog.pg_ts_dict",
    "oid oid, dictname name, dictnamespace oid=11, dictowner oid=10, dicttemplate oid, dictinitoption text",
)
def _dictionaries(_context: VirtualContext) -> Iterator[Row]:
    for name, number in _present(DICTIONARY_OIDS):
        language, has_stop_words = dictionary(name).language, bool(dictionary(name).stop_words)
        options = f"language = '{language}'" + f", stopwords = '{language}'" * has_stop_words
        yield {
            "oid": number,
            "dictname": name,
            "dicttemplate": TEMPLATE_OIDS.get(name, TEMPLATE_OIDS["snowball"]),
            "dictinitoption": None if name == SIMPLE else options,
        }


@table("pg_catalog.pg_ts_config", "oid oid, cfgname name, cfgnamespace oid=11, cfgowner oid=10, cfgparser oid")
def _configurations(context: VirtualContext) -> Iterator[Row]:
    for name, number in _present(CONFIGURATION_OIDS):
        yield {"oid": number, "cfgname": name, "cfgparser": PARSER_OID}
    for schema, item in context.selected.all(SearchConfiguration):
        names = {"oid": oid(item.id), "cfgname": item.name, "cfgnamespace": oid(schema.id)}
        yield names | {"cfgowner": owner_oid(context.catalog, item), "cfgparser": PARSER_OID}


@table("pg_catalog.pg_ts_config_map", "mapcfg oid, maptokentype int, mapseqno int=1, mapdict oid")
def _mappings(context: VirtualContext) -> Iterator[Row]:
    every = {number: configuration(name).mappings for name, number in _present(CONFIGURATION_OIDS)}
    every |= {oid(item.id): item.mappings for _, item in context.selected.all(SearchConfiguration)}
    for number, mappings in every.items():
        for kind, chain in mappings:
            for place, name in enumerate(chain, 1):
                used = UNACCENT_OID if name == UNACCENT else DICTIONARY_OIDS[name]
                yield {"mapcfg": number, "maptokentype": kind, "mapseqno": place, "mapdict": used}
