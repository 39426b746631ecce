"""The tables of pg_catalog."""
