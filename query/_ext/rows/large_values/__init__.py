"""Large values of rows, which are stored under keys of their own."""
