"""phantomdb.App: a program's own Python, which runs inside the database at every size.
docs/guides/app.md is the manual.

app.py        the decorators, and how an App is installed in a database and started
asgi.py       its GraphQL endpoint in another web application; remote.py, if the database is in another process
contexts.py   a Context for tests; row_classes.py, the text that `phantomdb types` writes
delivery.py   the handlers of on_change()
jobs/         the jobs of job(), and the retries of handlers, whose changes stored_changes.py encodes
migrations.py applies the files that migration_files.py reads
"""
