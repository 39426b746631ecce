"""The kinds of fields, and how each is compiled into a plan."""
