"""From a plan to a better one: rules, what is known of the tables, and how each may be read.

It imports tables, indexes and access, and no executor or session.
"""
