"""The work for each value of hstore, ltree, ranges, hashes and statistics."""
