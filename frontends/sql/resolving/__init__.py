"""Makes the resolved form of a definition (query/catalog/resolved/) from the binder's notes.

meanings.py     the notes
edits.py        puts pieces in the place of tokens
ranges.py       relations, columns and `*`
resolver.py     the walk over the syntax tree; functions, operators, types and constants
bodies.py       BEGIN ATOMIC and RETURN
rebinding.py    binds an expression again
following.py    what the change of an object means for the definitions that name it
"""
