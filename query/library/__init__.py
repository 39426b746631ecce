"""The library: those of PostgreSQL's functions and types that no plan needs in order to run, and text search.

functions/     mathematics, statistics, series, templates, paths of SQL/JSON, bytes, hashes, and those of extensions
types/         ranges, networks, money, bits, geometry, hstore, ltree, citext, vectors, tsvector ...
text_search/   parser, dictionaries, queries and ranks
indexes/       the index methods and operator classes for all these
tables/        what text search does to the rows of a table
scores.py      the functions that score a text by the statistics of an index

It is a plug-in: it may import any room of query/, and none imports it. contents.py declares what it has, and
the registries load a module when a statement first needs it. Without this folder they refuse its names.
"""
