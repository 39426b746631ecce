"""The changes of a schema that break the operations of its clients."""

from __future__ import annotations

import re

from graphql import GraphQLSchema, find_breaking_changes

# Aggregates that take the same attributes share the type of their order, so a new column may give one a type of its
# own. That still takes variables of the shared type: see Inputs.group_order().
_SPLIT_ORDER = re.compile(r"changed type from (\w+)Group[A-Za-z]+Order\d* to \1Group[A-Za-z]+Order\d*\.\Z")


def breaking_changes(old: GraphQLSchema, new: GraphQLSchema) -> list[str]:
    """Returns a sentence for each."""
    return [one.description for one in find_breaking_changes(old, new) if not _SPLIT_ORDER.search(one.description)]
