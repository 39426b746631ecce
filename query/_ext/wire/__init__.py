"""Rows as other programs send and get them: as JSON, and as fields of PostgreSQL and COPY."""
