"""What runs now, who waits for whom, and what has run (docs/operations/monitoring.md).

    Session --- Backend --- the Statement that runs     backends.py
                   |            '--> when it ends: statistics, log, trace     history.py, texts.py, traces.py
                Backends, one for each database

A fast statement makes no Statement: when it has ended, compiled code adds to its statistics
(query/_ext/state/statement_statistics.pyx).

It imports the parts of a session's state, and notifications. monitoring/ shows what it has collected.
"""
