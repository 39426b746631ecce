"""A session: it runs statements in transactions, repeats them after conflicts, and makes definitions.

It imports execution, enforcement and what is below those. Its state is in state/ and execution/session_state.py.
"""
