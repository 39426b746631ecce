"""CREATE, ALTER and DROP: a module for each kind of object."""
