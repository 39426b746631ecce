"""Text search as PostgreSQL has it: configurations, and the values tsvector and tsquery.

    text  --parser-->  tokens  --configuration-->  lexemes with positions: a tsvector  @@  tsquery

This package knows nothing of SQL: query/library/types/text_search/ makes types and functions of it. The work for each
word and each row is in query/library/_ext/text_search/.
"""
