"""What runs now, who waits for whom, and what has run (docs/operations/monitoring.md).

    Session --- Backend --- the Statement that runs     backends.py
                   |            '--> when it ends: statistics, log, trace     history.py, texts.py, traces.py
                Backends, one for each database
                   '--> a Report of this node, joined with those of the others     reports.py, messages.py
                            '--> pg_stat_activity, pg_locks, pg_stat_statements, signals     views.py

A fast statement makes no Statement: when it has ended, compiled code adds to its statistics
(query/_ext/state/statement_statistics.pyx).
"""
