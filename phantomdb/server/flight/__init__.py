"""Arrow Flight SQL (docs/guides/spark.md). Only `serve --flight-port` loads this package.

port.py        gRPC's side: which command goes where, and errors as its statuses
calls.py       one call: its caller, its way through the admission, and its session
transactions.py  those that span calls
queries.py     a query becomes tickets, and a ticket becomes rows
tickets.py     what a ticket says, and its seal
changes.py     updates and ingestion
prepared.py    prepared statements and their parameters
metadata.py    catalogs, tables, keys
batches.py     the Arrow schema of a result, and batches that fit it and a message
"""
