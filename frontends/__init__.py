"""The frontends that come with PhantomDB: text or requests in, a plan out; results in the shape the asker expects.

Each is found and called like the plug-in of another package (docs/internals/adding-a-frontend.md). GraphQL imports
nothing but `phantomdb.plugin`. The others also import from query/ and core/, and none from cluster/ or the server.
"""
