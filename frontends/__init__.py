"""The frontends that come with PhantomDB: text or requests in, a plan out; results in the shape the asker expects.

Each is a plug-in like any other: it uses `phantomdb.plugin` and nothing else of the product
(docs/internals/adding-a-frontend.md).
"""
