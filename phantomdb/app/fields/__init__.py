"""From the functions of an App to fields of GraphQL. The frontend runs such fields, and never loads pydantic itself.

signatures.py     from a function to its field
annotations.py    from an annotation to a type
"""
