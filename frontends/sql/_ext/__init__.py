"""Compiled parts of the SQL frontend: its lexer, the calls of its parser, and the interpreter of routines."""
