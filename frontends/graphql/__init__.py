"""The GraphQL frontend: a schema generated from the catalog, and one query plan for each root field.

Of PhantomDB it imports `phantomdb.plugin` alone, and its own modules by relative names. So it also works as the package
of another distribution, which pyproject.toml in this folder builds.
"""
