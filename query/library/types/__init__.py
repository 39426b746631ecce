"""The special types. Each is one module or folder, with its forms, order, casts, functions and operators."""
