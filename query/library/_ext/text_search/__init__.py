"""Text search: the parser of words, the stored forms of tsvector and tsquery, matches and ranks."""
