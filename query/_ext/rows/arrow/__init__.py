"""Rows to and from the columns of Arrow."""
