"""Rows as other programs send and get them: as JSON, and as fields of PostgreSQL and COPY."""
include "field_reader.pyx"
include "field_writer.pyx"
