"""The logical plan, its builder, and the compiler of its expressions. The catalog stores plans, and tables run them.

The room may import functions and what stands below it.
"""
