"""The query layer: types, the catalog, plans, indexes, executors, sessions and rights, over the keys of core/.

It imports only core/. Languages and the library come in as plug-ins, and shards through executors/placement.py.
"""

# The entry points of the plug-ins that come with this layer, by group and name: see support/entry_points.py.
# The package that puts the layers together fills it.
BUNDLED: dict[str, dict[str, str]] = {}
