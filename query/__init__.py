"""From a plan to rows: sessions, the optimizer, and two executors."""

# The entry points of the plug-ins that come with this layer, by group and name: see support/entry_points.py.
# The package that puts the layers together fills it.
BUNDLED: dict[str, dict[str, str]] = {}
