"""Compiled parts of the GraphQL frontend: its lexer, the reader of inputs, and the writer of responses.

They cimport nothing of PhantomDB, so they depend on no layout of its structures.
"""
include "buffers.pyx"
include "graphql_text.pyx"
include "input_reader.pyx"
include "json_writer.pyx"
