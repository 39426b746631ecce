"""Cuts off the end of the write-ahead log. No Python names: the engine calls it from C."""
