"""Compiled parts of the interpreter of routines (frontends/sql/routines/)."""
