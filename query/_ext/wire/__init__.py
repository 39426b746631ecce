"""Rows as other programs send and get them: as JSON, as GraphQL's inputs, and as fields of PostgreSQL and COPY."""
