"""Compiled parts of the GraphQL frontend: its lexer, and the reader of inputs."""
