"""What SQLAlchemy's own tests may ask: all that they ask of PostgreSQL, less what is not there."""

from __future__ import annotations

from sqlalchemy.testing import exclusions
from test.requirements import DefaultRequirements

NOT_THERE = {
    "column_collation_reflection": "all text has one order, by code point; a column's collation is not kept",
    "constraint_comment_reflection": "comments are on tables and columns only",
    "materialized_views": "there are no materialized views",
}


class Requirements(DefaultRequirements):
    pass


for _name, _reason in NOT_THERE.items():
    setattr(Requirements, _name, property(lambda _self, reason=_reason: exclusions.skip_if(lambda _: True, reason)))
