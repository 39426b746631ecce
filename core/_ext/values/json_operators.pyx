"""The usual cases of the operators of jsonb that conditions apply to each row.

Each function hands all other cases to `general`, which core/functions/json/documents.py has.
"""


def text_of(general, value):
    if type(value) is str or value is None:
        return value
    return str(value) if type(value) is int else general(value)


def contains(general, document, part):
    if type(document) is not dict or type(part) is not dict:
        return general(document, part)
    for key, wanted in (<dict> part).items():
        if key not in <dict> document:
            return False
        value = (<dict> document)[key]
        if type(value) is not type(wanted) or not (type(value) is str or type(value) is int or type(value) is bool):
            return general(document, part)
        if value != wanted:
            return False
    return True
