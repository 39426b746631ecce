"""What to use instead of the methods that PyMongo once had."""

COLLECTION = {
    "insert": "insert_one() or insert_many()",
    "update": "update_one() or update_many()",
    "group": "aggregate()",
    "remove": "delete_one() or delete_many()",
    "save": "replace_one({'_id': ...}, document, upsert=True)",
    "count": "count_documents({})",
    "ensure_index": "create_index()",
    "find_and_modify": "find_one_and_update()",
    "map_reduce": "aggregate()",
}
CURSOR = {"count": "count_documents() of the collection"}
