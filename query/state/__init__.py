"""The parts of a session's state, which execution/session_state.py puts together.

settings.py            what SET changes; notices.py: what a statement says beside its result
identity.py            the user, the role and their rights
transaction_state.py   the open transaction and its snapshot; pipelining.py: a commit that is not yet durable
call_stack.py          the running functions and triggers; routines.py calls them, earlier_view.py hides later writes
repetition.py          the attempts of a statement that may run again

It imports tables and access, and nothing that plans or runs a statement.
"""
