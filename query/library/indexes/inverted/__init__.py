"""The operator classes that the library adds to the inverted method."""
