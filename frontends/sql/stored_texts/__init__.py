"""The text of a view or a stored expression, with the names that hold now.

A view stores its query twice: as a plan over ids, and as it was written. Dumps show the text, and it is bound again
when a view below is replaced or a column gets another type. So it has to keep the meaning of the plan.

    names.py        which objects of the catalog a text names, and where
    columns.py      makes up for columns that were added or renamed since
    resolving.py    the text for another search path
    renaming.py     the text after an object, a column or a label was renamed
"""
