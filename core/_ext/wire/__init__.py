"""Rows as other programs send and get them: as JSON, and as the fields of PostgreSQL's protocol and COPY."""
