"""The logical plan, its builder, and the compiler of its expressions. The catalog stores plans, and tables run them."""
