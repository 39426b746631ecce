"""The schema of a catalog for one role: entities, their names and types, and who may see them."""
