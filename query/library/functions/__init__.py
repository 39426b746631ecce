"""Functions and operators of the basic types. Each module registers its own when it is loaded."""
