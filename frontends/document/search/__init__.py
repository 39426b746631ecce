"""Search by words and by vectors, over query/collections/search.py.

text.py         $text: what the rest of a filter says to a text index
indexes.py      which index serves a search, and how search indexes are listed
definitions.py  from Atlas's definition of a search index to those for the catalog
sources.py      the stages that begin a pipeline: operators.py has $search, vectors.py $vectorSearch, fusion.py
                $rankFusion
arguments.py    checks the objects that all these take
"""
