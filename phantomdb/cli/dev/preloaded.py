"""What the fork server loads once, so that no reload waits for it. Nothing here may leave a thread behind."""

import phantomdb
from phantomdb.server.interpreter import tune_allocator
from phantomdb.server.warming import import_all

tune_allocator()
for _name in "cli.dev.serving", "app", "frontends.graphql", "frontends.sql", "server.node.loop", "server.routes":
    import_all(f"phantomdb.{_name}")
with phantomdb.open(":memory:") as _database:  # a rehearsal loads the parts of the engine that most Apps use
    _database.sql("CREATE TABLE item (id serial PRIMARY KEY, parent integer REFERENCES item, name text UNIQUE)")
    _database.sql("SELECT pg_catalog.to_regclass('item'), pg_catalog.pg_advisory_xact_lock(1)")
    _database.graphql('mutation { insertItem(rows: {name: "a"}) { id } }')
    _database.sql("UPDATE item SET name = lower(name) WHERE id = 1")
