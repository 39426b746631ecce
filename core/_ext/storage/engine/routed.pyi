"""Where the engine leaves for other nodes; it has no Python interface."""
