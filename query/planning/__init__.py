"""From a plan to a better one: rules, what is known of the tables, and how each may be read."""
