"""Indexes of texts by their lexemes: for each lexeme a list of the rows that have it, with its positions there.

search.py    from a tsquery to the rows that match it, and from lexemes to the best rows
method.py    the method behind USING gin and gist on a tsvector
ts_rank.py   its ranking by ts_rank() and ts_rank_cd()
bm25.py      the method behind USING bm25, which analyses texts itself and ranks them
documents.py the same lists for the texts inside documents, whose words analyzers.py finds
paths.py     searches by the paths of documents, for the words and rows of selections.py

query/library/_ext/search/ has the format of entries, their cache, and the work for each of them.
"""
