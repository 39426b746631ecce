"""Functions of json and jsonb."""
