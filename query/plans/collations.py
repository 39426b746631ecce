"""Which collation an expression has, by the rules of SQL. The collation is part of the expression's type.

One that COLLATE names is explicit, and so is that of anything computed from such an expression. It wins over those of
columns, which win over the database's default. Two different ones of the same rank conflict.

Where the database has a locale, a column gets the default when it is defined, so that its indexes have that order. Any
other text gets it only where its order or case matters.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from phantomdb.query.errors import CollationMismatch, DatatypeMismatch, IndeterminateCollation
from phantomdb.query.plans import plan
from phantomdb.query.types import Collation, Kind, Type
from phantomdb.query.values import TEXT

BY_CODE_POINT = Collation(0, 0, "C", "", overrides_default=True)  # COLLATE "C" in a database with a locale


def is_collatable(type_: Type) -> bool:
    return type_.innermost.is_text or type_.innermost.name == "citext"


def with_collation(type_: Type, collation: Collation | None) -> Type:
    """The type of texts, or of arrays of them, under a collation. A built-in one by code point is the same as none,
    unless the database has another default. Any other type is returned as it is."""
    if type_.element is not None:
        return replace(type_, element=with_collation(type_.element, collation))
    if not is_collatable(type_):
        return type_
    is_kept = collation and (collation.id or collation.locale or collation.overrides_default)
    return replace(type_, collation=collation if is_kept else None)


def with_default(type_: Type, default: Collation | None) -> Type:
    """The type under the database's collation, unless it has one. The catalog's names always go by code point."""
    if default is None or type_.innermost.collation is not None or type_.innermost.name in ("name", "char"):
        return type_
    return with_collation(type_, default)


def without_default(type_: Type) -> Type:
    """The inverse of with_default(). SQL takes the two types for the same."""
    collation = type_.innermost.collation
    return with_collation(type_, None) if collation is not None and collation.is_default else type_


def declared_with(type_: Type, collation: Collation, position: int | None = None) -> Type:
    """The type that COLLATE makes of another. Raises DatatypeMismatch if that has no texts to order."""
    if (collation.id or collation.locale) and not (
        type_.innermost.is_text or (collation.is_default and is_collatable(type_))
    ):
        raise DatatypeMismatch(f"collations are not supported by type {type_}", position=position)
    return with_collation(type_, collation)


def under(expression: plan.Expression, collation: Collation | None) -> plan.Expression:
    """Returns the expression under another collation."""
    type_ = with_collation(expression.type, collation)
    if type_ == expression.type:
        return expression
    if isinstance(expression, plan.Literal):
        return plan.Literal(type_, expression.value)
    return plan.Cast(type_, expression)


class Derivation:
    """The explicit collations of one statement. They are kept by the identity of their expressions, since a plan has no
    use for them, and `a COLLATE "C"` should stay the column that an index has."""

    def __init__(self) -> None:
        self.explicit: dict[int, tuple[plan.Expression, Collation]] = {}
        self.default: Collation | None = None  # of the database

    def defaulted(self, expressions: Sequence[plan.Expression]) -> list[plan.Expression]:
        """Values that are ordered together, under the default if none has a collation."""
        texts = [item for item in expressions if is_collatable(item.type)]
        if any(with_default(item.type, self.default) is item.type for item in texts):
            return list(expressions)
        return [under(item, self.default) for item in expressions]

    def in_order(self, value: plan.Expression) -> plan.Expression:
        """What is compared in place of a jsonb, whose strings go by the default; any other value as it is."""
        if self.default is None or value.type.kind is not Kind.JSON:
            return value
        return plan.Call(value.type, "collated jsonb", (value, plan.Literal(with_collation(TEXT, self.default), "")))

    def named(self, expression: plan.Expression, collation: Collation) -> plan.Expression:
        """The expression with an explicit collation."""
        marked = replace(under(expression, collation))  # a copy: other places may have the same column
        self.explicit[id(marked)] = marked, collation
        return marked

    def explicit_of(self, expressions: Sequence[plan.Expression], position: int | None) -> Collation | None:
        """The explicit collation among the expressions. Raises CollationMismatch if they have two."""
        found = [self.explicit[id(item)][1] for item in expressions if id(item) in self.explicit]
        for other in found[1:]:
            if other != found[0] and (other.locale or found[0].locale):
                raise CollationMismatch(
                    f'collation mismatch between explicit collations "{found[0].name}" and "{other.name}"',
                    position=position,
                )
        return found[0] if found else None

    def common(
        self, expressions: Sequence[plan.Expression], position: int | None, *, is_compared: bool = False
    ) -> Collation | None:
        """The collation of the expressions together. If they are compared, raises IndeterminateCollation where their
        columns have two; otherwise the first one stands."""
        if (explicit := self.explicit_of(expressions, position)) is not None:
            return explicit
        found = [collation for item in expressions if (collation := item.type.innermost.collation) is not None]
        found = [collation for collation in found if not collation.is_default] or found
        if is_compared and len({one if one.id or one.locale else None for one in found}) > 1:
            raise IndeterminateCollation(
                "could not determine which collation to use for string comparison; name one with COLLATE",
                position=position,
            )
        return found[0] if found else None

    def derived(self, result: plan.Expression, sources: Sequence[plan.Expression], position: int | None) -> None:
        """Notes that a text is computed from `sources`, so that it has their explicit collation."""
        if is_collatable(result.type) and (explicit := self.explicit_of(sources, position)) is not None:
            self.explicit[id(result)] = result, explicit
