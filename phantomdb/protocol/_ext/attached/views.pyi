"""A view on its way from the owner to a worker. It has nothing for Python."""
