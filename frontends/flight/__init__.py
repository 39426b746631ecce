"""Arrow Flight SQL, over the SQL frontend (docs/guides/spark.md). Only `serve --flight-port` loads more of it than
frontend.py. It knows the server only as the RpcHost of query/frontends/rpc.py.

frontend.py      the plug-in
port.py          gRPC's side: which command goes where, and errors as its statuses
messages.py      the messages of protobuf, and our headers; Spark's data source uses them too
calls.py         one call: its headers and its session
tokens.py        the key and the state of a connection, in one header
transactions.py  those that span calls
queries.py       a query becomes tickets, and a ticket becomes rows
tickets.py       what a ticket says, and its seal
changes.py       updates and ingestion
prepared.py      prepared statements and their parameters
metadata.py      catalogs, tables, keys
batches.py       the Arrow schema of a result, and batches that fit it and a message
"""
