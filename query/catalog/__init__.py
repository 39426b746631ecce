"""Which tables, columns and indexes there are, and how they change.

The room may import plans, basic_types and what stands below them.
"""
