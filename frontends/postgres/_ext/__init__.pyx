"""Compiled parts of PostgreSQL's protocol."""
include "fast_queries.pyx"
include "conversing.pyx"
