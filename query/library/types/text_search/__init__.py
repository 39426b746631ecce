"""Text search in SQL: the types tsvector, tsquery, regconfig and regdictionary, their functions and their operators.

query/library/text_search/ does the work.
"""
