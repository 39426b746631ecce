"""The names under which phantomdb.plugin publishes the layouts of indexes."""

from __future__ import annotations

from phantomdb.core.indexes import layout
from phantomdb.core.indexes.ordered import OrderedLayout

EntryLayout = layout.IndexLayout  # of an index of any method


class IndexLayout(OrderedLayout):
    """The entries of an ordered index. Releases have published this name with the constructor of that kind."""
