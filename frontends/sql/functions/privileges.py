"""What a role may do: has_table_privilege('member', 'note', 'SELECT'), pg_has_role(), aclexplode().

Without a role they are about that of the running statement. For the oid of an object that does not exist they give
NULL; for such a name they raise an error.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator
from functools import partial
from typing import Any

from phantomdb.frontends.sql.functions.object_names import define, function_oid
from phantomdb.frontends.sql.system import lookup, oids
from phantomdb.frontends.sql.system.ownership import current_rights, is_role, quoted, role_oids, role_with_oid
from phantomdb.frontends.sql.system.types import LISTED_TYPES
from phantomdb.query import context
from phantomdb.query.access.roles import require_grantable, require_role
from phantomdb.query.access.usages import language_usage, type_usage
from phantomdb.query.catalog.catalog import relation_named
from phantomdb.query.catalog.objects import Securable, Sequence, Table, Usage, View
from phantomdb.query.catalog.privileges import PRIVILEGES
from phantomdb.query.catalog.rights import Rights, column_ids, memberships, rights_of, usable_schemas
from phantomdb.query.errors import InvalidParameterValue, UndefinedColumn, UndefinedObject
from phantomdb.query.functions.registry import FunctionKind, Like, Overload, Volatility, register, scalar
from phantomdb.query.functions.text.quoting import parse_ident
from phantomdb.query.roles import PREDEFINED, PUBLIC, Role, role_named
from phantomdb.query.support.pattern import pattern
from phantomdb.query.types import user_oids
from phantomdb.query.values import BOOL, NAME, OID, SMALLINT, TEXT, Type, array

_WITH_OPTION = (" with grant option", " with admin option")
_NAMES = {letter: name.upper() for letters in PRIVILEGES.values() for name, letter in letters.items()}
_LETTER = rf"([{''.join(_NAMES)}])(\*?)"  # a star is the grant option
# Of everybody, and of the owner. These are PostgreSQL's, although a function is not everybody's here: pg_dump writes
# only what differs from them, and would leave out the REVOKE that keeps a function from everybody there.
_DEFAULT_RIGHTS = {
    "r": ("", "arwdDxt"),
    "s": ("", "rwU"),
    "d": ("c", "CTc"),
    "f": ("X", "X"),
    "n": ("", "UC"),
    "T": ("U", "U"),
    "l": ("U", "U"),
}


# -------------------------------------------------------------------- roles


def _role_name(number: int) -> str:
    return _known_name(number) or f"unknown (OID={number})"


def _known_name(number: int) -> str | None:
    if (name := role_with_oid(lookup.catalog(), number)) is not None:
        return name
    user = context.current().user
    return user if number == oids.hashed_oid("user", user) else None


def _rights(user: int | str | None) -> Rights:
    """Returns the rights of a role given by oid or name; None is the current role. An oid that no role has, such as the
    0 of aclexplode(), has those of everybody. Raises UndefinedObject for such a name."""
    catalog = lookup.catalog()
    name = _known_name(user) or PUBLIC if isinstance(user, int) else user
    if name is None or (name == context.current().user and not is_role(catalog, name)):
        return current_rights(catalog)
    if name in PREDEFINED:
        return Rights(catalog, name)
    if name != PUBLIC:
        require_role(catalog, name)
    return rights_of(catalog, Role.ADMIN if name == oids.OWNER_NAME else role_named(name))


def _parsed(text: str, recognized: Collection[str]) -> list[tuple[str, bool]]:
    """The privileges in the text, each with whether its option is asked for. May raise InvalidParameterValue."""
    found = []
    for written in map(str.strip, text.split(",")):
        name = " ".join(written.lower().split())
        plain = name.removesuffix(_WITH_OPTION[0]).removesuffix(_WITH_OPTION[1])
        if (privilege := "temporary" if plain == "temp" else plain) not in recognized:
            raise InvalidParameterValue(f'unrecognized privilege type: "{written}"')
        found.append((privilege, plain != name))
    return found


def _asked(rights: Rights, text: str, recognized: Collection[str]) -> list[str]:
    """The privileges in the text that the role can have on what has no grants, where only the admin has an option."""
    return [name for name, is_option in _parsed(text, recognized) if not is_option or rights.role is Role.ADMIN]


def _has_role(rights: Rights, role: int | str, text: str) -> bool:
    name = _role_name(role) if isinstance(role, int) else role
    if name == context.current().user and not is_role(lookup.catalog(), name):
        name = str(context.current().role)
    require_grantable(lookup.catalog(), name)
    privileges = _asked(rights, text, ("member", "usage"))
    asks_option = len(privileges) <= text.count(",")  # _asked() has left those out
    return (asks_option and name in rights.administered) or any(
        rights.role is Role.ADMIN
        or name in memberships(lookup.catalog(), str(rights.role), only_inherited=asked == "usage")
        for asked in privileges
    )


# -------------------------------------------------------------------- objects


def _schema_oid(name: str) -> int:
    """The name is meant as it stands. One that no schema has is read as SQL, which earlier releases always did."""
    return next(map(user_oids.oid, lookup.path(lookup.catalog(), [name])), None) or lookup.schema_oid(name)


def _database_oid(name: str) -> int:
    """Reads the name as _schema_oid() does."""
    catalog = lookup.catalog()
    if (database := catalog.database_meant(name) or catalog.database(parse_ident(name)[-1])) is None:
        raise UndefinedObject(f'database "{name}" does not exist')
    return user_oids.oid(database.id)


def _has(
    kind: str,
    find: Callable[[str], int],
    columns: Callable[[Securable], list[int]],
    rights: Rights,
    named: int | str,
    text: str,
) -> bool | None:
    number = find(named) if isinstance(named, str) else named
    asked, item = _asked(rights, text, PRIVILEGES[kind]), lookup.catalog().get(lookup.local_id(number))
    if isinstance(item, Securable):
        return any(
            (rights.may_grant if is_option else rights.may)(privilege, item, column)
            for privilege, is_option in _parsed(text, PRIVILEGES[kind])
            for column in (0, *columns(item))
        )
    if user_oids.id_of(number) or not number:
        return None
    return rights.role is Role.ADMIN or not {"select", "usage", "execute"}.isdisjoint(asked)  # one of the system's


def _all_columns(item: Securable) -> list[int]:
    return column_ids(item) if isinstance(item, Table | View) else []


def _has_column(rights: Rights, relation: int | str, column: int | str, text: str) -> bool | None:
    item = lookup.relation(lookup.relation_oid(relation) if isinstance(relation, str) else relation)
    if isinstance(item, Table | View) and not (isinstance(item, Table) and item.is_flexible):
        names = item.column_names if isinstance(item, View) else [one.name for one in item.columns]
        if isinstance(column, str) and column not in names:
            raise UndefinedColumn(f'column "{column}" of relation "{item.name}" does not exist')
        column = column_ids(item)[names.index(column)] if isinstance(column, str) else column
        if column not in column_ids(item):
            return None
    return _has(
        "column",
        lookup.relation_oid,
        lambda _item: [column] if isinstance(column, int) else [],
        rights,
        relation,
        text,
    )


def _has_usage(rights: Rights, usage: Usage, text: str) -> bool:
    return any(
        (rights.may_grant if is_option else rights.may)(name, usage) for name, is_option in _parsed(text, ("usage",))
    )


def _has_type(rights: Rights, named: int | str, text: str) -> bool | None:
    number = lookup.oid_of_type(named) if isinstance(named, str) else named
    if (item := lookup.local_type(number)) is not None:
        return _has_usage(rights, type_usage(lookup.catalog(), item.id), text)
    return bool(_asked(rights, text, ("usage",))) if number in LISTED_TYPES else None


def _has_language(rights: Rights, named: int | str, text: str) -> bool | None:
    name = next((name for name, number in oids.LANGUAGES.items() if named in (name, number)), None)
    if name is not None and (database := lookup.directory().database) is not None:
        return _has_usage(rights, language_usage(database, name), text)
    if named == "c":  # PostgreSQL always has it
        return bool(_asked(rights, text, ("usage",)))
    if isinstance(named, str):
        raise UndefinedObject(f'language "{named}" does not exist')
    return None


def _has_parameter(rights: Rights, _name: str, text: str) -> bool:
    """has_parameter_privilege(). As in PostgreSQL, it asks about more than every role may set, which nobody can grant
    here."""
    return bool(_asked(rights, text, ("set", "alter system"))) and rights.role is Role.ADMIN


def _called(has: Callable[..., bool | None], has_user: bool, *arguments: Any) -> bool | None:
    return has(_rights(arguments[0] if has_user else None), *arguments[has_user:])


def _define(name: str, has: Callable[..., bool | None], *columns: Type) -> None:
    for user in ((), (TEXT,), (OID,)):
        for named in (TEXT, OID):
            define(
                name,
                (*user, named, *columns, TEXT),
                BOOL,
                partial(_called, has, bool(user)),
                "whether the role has one of the rights",
            )


for _kind, _find in (
    ("table", lookup.relation_oid),
    ("sequence", lookup.relation_oid),
    ("function", function_oid),
    ("schema", _schema_oid),
    ("database", _database_oid),
):
    _define(f"has_{_kind}_privilege", partial(_has, _kind, _find, lambda _item: []))
_define("has_any_column_privilege", partial(_has, "column", lookup.relation_oid, _all_columns))
for _column in (TEXT, SMALLINT):
    _define("has_column_privilege", _has_column, _column)
_define("has_type_privilege", _has_type)
_define("has_tablespace_privilege", lambda rights, _space, _text: rights.role is Role.ADMIN)
_define("has_language_privilege", _has_language)
_define("has_parameter_privilege", _has_parameter)
_define("pg_has_role", _has_role)


def _usable_name(name: object) -> object:
    """Raises InsufficientPrivilege if a text or an oid names a sequence only in a schema that is closed to the role."""
    catalog, running = lookup.catalog(), context.current()
    if isinstance(name, str) and running.role is not Role.ADMIN and (database := catalog.database(running.database)):
        path = *usable_schemas(catalog, running.role, running.database, running.search_path), *running.search_path
        if (relation := relation_named(catalog, database.id, path, name)) is not None:
            current_rights(catalog).require_use(relation)
    elif isinstance(name, int) and isinstance(sequence := lookup.relation(name), Sequence):
        current_rights(catalog).require_use(sequence)
    return name


def _usable_schema(name: str) -> str:
    """Raises InsufficientPrivilege if the name of an object begins with a schema that is closed to the role."""
    catalog, qualifiers = lookup.catalog(), _QUALIFIERS.match(name)
    for number in lookup.path(catalog, parse_ident(qualifiers[0][:-1])[-1:]) if qualifiers else ():
        current_rights(catalog).require("usage", catalog.schema_by_id(number))
    return name


_QUALIFIERS = pattern(r'(?:(?:"[^"]*"|[^".(])+\.)+')
scalar(
    "usable schema",
    (TEXT,),
    TEXT,
    _usable_schema,
    None,
    "the name of an object, or an error if it is qualified by a schema that the role may not use",
    volatility=Volatility.STABLE,
    is_internal=True,
    shown_as="{0}",
)
scalar(
    "usable name",
    (Like.ELEMENT,),
    Like.ELEMENT,
    _usable_name,
    None,
    "the name of a relation, or an error if the role may not use its schema",
    volatility=Volatility.STABLE,
    is_internal=True,
    shown_as="{0}",
)


def _has_policies(named: int | str) -> bool:
    item = lookup.relation(lookup.relation_oid(named) if isinstance(named, str) else named)
    return isinstance(item, Table) and current_rights(lookup.catalog()).has_policies(item)


for _column in (TEXT, OID):
    define("row_security_active", (_column,), BOOL, _has_policies, "whether policies apply to the role in a table")
define("pg_get_userbyid", (OID,), NAME, _role_name, "the name of a role")


# -------------------------------------------------------------------- lists of rights


def _default_rights(kind: str, number: int) -> list[str]:
    owner = quoted(_role_name(number))
    return [
        f"{role}={rights}/{owner}"
        for role, rights in zip(("", owner), _DEFAULT_RIGHTS.get(kind, ("", "")), strict=True)
        if rights
    ]


def _exploded(items: list[str]) -> Iterator[tuple[int, int, str, bool]]:
    numbers = role_oids(lookup.catalog()) | {"": 0}
    for item in items:
        held, _, by = (item or "").rpartition("/")
        written, _, letters = held.rpartition("=")
        role, grantor = (name[1:-1].replace('""', '"') if name.startswith('"') else name for name in (written, by))
        if role not in numbers or not re.fullmatch(f"(?:{_LETTER})+", letters):
            raise InvalidParameterValue(f'"{item}" is no item of a list of rights')
        for letter, star in re.findall(_LETTER, letters):
            yield numbers.get(grantor, oids.OWNER), numbers[role], _NAMES[letter], bool(star)


define("acldefault", (TEXT, OID), array(TEXT), _default_rights, "the rights on an object before any GRANT")
register(
    Overload(
        "aclexplode",
        FunctionKind.TABLE,
        (array(TEXT),),
        TEXT,
        _exploded,
        volatility=Volatility.STABLE,
        summary="a row for each right in a list such as relacl",
        columns=(("grantor", OID), ("grantee", OID), ("privilege_type", TEXT), ("is_grantable", BOOL)),
    )
)
