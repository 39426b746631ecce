"""The frontends that come with PhantomDB: text or requests in, a plan out; results in the shape the asker expects.

Each is found and called like the plug-in of another package (docs/internals/adding-a-frontend.md). Unlike those, they
import from `phantomdb.core` directly, as far as the contract in pyproject.toml allows.
"""
