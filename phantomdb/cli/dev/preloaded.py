"""What the fork server imports once, so that no reload waits for it. Nothing here may start a thread."""

from phantomdb.server.interpreter import tune_allocator
from phantomdb.server.warming import import_all

tune_allocator()
for _name in (
    "phantomdb.cli.dev.serving",
    "phantomdb.app",
    "phantomdb.frontends.graphql",
    "phantomdb.frontends.sql",
    "phantomdb.server.graphql",
    "phantomdb.server.node.loop",
    "phantomdb.server.routes",
):
    import_all(_name)
