"""The tests of mongomock, which say what MongoDB does, with PhantomDB in MongoDB's place.

    collection_api     what calls give, written down
    comparisons        the same calls to mongomock and to MongoDB, here to PhantomDB, must give the same

OTHERWISE lists the tests that fail, by the reason; one that passes has to go from there. A star: of the comparisons.
"""

from __future__ import annotations

import copy
import itertools
import lzma
import sys
from collections import OrderedDict
from collections.abc import Callable, Iterator
from types import ModuleType
from typing import Any
from unittest import TestCase

import mongomock
import pytest

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.document.collection import Collection
from phantomdb.frontends.document.values import order_key
from tests.support.suites import suite_folder

pytestmark = pytest.mark.slow

OTHERWISE = {
    reason: frozenset(names.split())
    for reason, names in {
        "they look into mongomock, its clients or its texts of errors": """
        aggregate_graph_lookup_depth_filed_not_string aggregate_graph_lookup_max_depth_not_number
        aggregate_graph_lookup_missing_operator aggregate_graph_lookup_restrict_not_dict
        aggregate_graphlookup_operator_not_string aggregate_lookup_missing_operator
        aggregate_lookup_operator_not_string aggregate_map_errors aggregate_project_computed_field_in_exclusion
        aggregate_project_exclude_in_inclusion aggregate_project_include_in_exclusion aggregate_regexpmatch*
        aggregate_switch_operation_failures array_size_argument_array array_size_non_array
        cannot_insert_non_string_keys count_documents create_index_wrong_type cursor_allow_disk_use equality
        estimated_document_count* filter_unknown_op filter_unknown_top_level get_collection_read_concern_option
        get_subcollections_by_attribute_underscore insert_bson_validation insert_many_write_errors
        strcmp_not_enough_params substr_not_enough_params""",
        "mongomock has not what is here, or takes what MongoDB refuses": """
        aggregate_date_from_parts aggregate_date_to_string aggregate_exception*
        aggregate_graph_lookup_dot_in_as_field aggregate_lookup_dot_in_as aggregate_lookup_not_implemented_operators
        aggregate_not_implemented aggregate_string_operation_split_exceptions aggregate_string_operations
        aggregate_to_decimal cursor_collation cursor_hint cursor_sort delete_many_collation_option
        delete_many_hint_option filter_bson_regex find_with_collation update_many_collation
        filter_objects_comparison_unknown_type find_and_project_positional find_by_regex_object*
        find_by_regex_string* find_projection_with_subdoc_lists_refinements find_unimplemented_type
        list_collection_names_filter not_implemented_methods regex_options rename_unsupported
        ttl_applied_to_compound_key_is_ignored ttl_with_non_integer_value_is_ignored unwind_no_prefix
        update_many_array_filters update_many_let update_one_hint""",
        "not here: $where, geography, DBRef, with_options()": """
        aggregate_group_by_dbref* aggregate_group_dbref_key codec_options codec_options_without_pymongo
        configure_client_tz_aware find_where
        get_sibling_collection insert_zero_timestamp list_of_dates not_implemented_operator read_preference
        read_preference_default with_options with_options_different_read_concern
        with_options_different_read_preference with_options_different_write_concern with_options_not_implemented
        with_options_wrong_kwarg with_options_wrong_type write_concern""",
        "MongoDB 8 and PyMongo 4 do it as PhantomDB": """
        aggregate_project_out aggregate_select_nested aggregate_unwind_push_first find_and_project
        insert_bson_invalid_encode_type sparse_unique_index update_bson_invalid_encode_type""",
        "PhantomDB's own way: the order of _id without a sort, when expired documents go, UUIDs, errors at once": """
        aggregate_facet cursor_alive fail_at_uuid_encoding* ordered_insert_find
        projection_slice_list_select_subfield* projection_slice_list_wrong_num_slice*
        projection_slice_list_wrong_slice_type* projection_slice_list_wrong_slice_value_type* set_union
        ttl_expiry_with_mock""",
    }.items()
}

FOLDER = suite_folder("mongomock")

# -------------------------------------------------------------------- PyMongo's client and database, over ours

_numbers, _free = itertools.count(), list[phantomdb.Database]()


class Database:
    """Collections as attributes, too: `database.name`, `database.name.inner`."""

    def __init__(self, client: Client, name: str) -> None:
        self.client, self.name = client, name
        self.opened = (
            _free.pop()
            if _free
            else phantomdb.open(
                f"/{next(_numbers)}", file_system=MemoryFileSystem(), durability="none", memtable_bytes=1 << 20
            )
        )

        self.collections: dict[str, SubCollection] = {}

    def __getitem__(self, name: str) -> Any:
        if name not in self.collections:
            self.collections[name] = SubCollection(self, name)
        return self.collections[name]

    def get_collection(self, name: str, **_: Any) -> Any:
        return self[name]

    def __getattr__(self, name: str) -> Any:
        documents = self.opened.documents
        return getattr(documents, name) if name != "collection" and hasattr(documents, name) else self[name]

    def create_collection(self, name: str, **options: Any) -> Any:
        self.opened.documents.create_collection(name, **options)
        return self[name]

    def drop_collection(self, given: Any) -> None:
        self.opened.documents.drop_collection(given if isinstance(given, str) else given.name)

    def release(self) -> None:
        for name in self.opened.documents.list_collection_names():
            self.drop_collection(name)
        _free.append(self.opened)


class Store:
    """How the tests look at what is stored."""

    def __init__(self, collection: Collection) -> None:
        self.collection = collection
        self._documents = OrderedDict((document["_id"], document) for document in collection.find())

    def __len__(self) -> int:
        return len(self._documents)

    def __contains__(self, id_: Any) -> bool:
        return self.collection.find_one({"_id": id_}) is not None

    def __getitem__(self, id_: Any) -> Any:
        return self.collection.find_one({"_id": id_})


class SubCollection(Collection):
    def __init__(self, parent: Database, name: str) -> None:
        super().__init__(parent.opened.documents, name)
        self.parent = parent

    full_name = property(lambda self: f"{self.parent.name}.{self.name}")  # type: ignore[assignment]
    _store = property(Store)

    def __getitem__(self, name: str) -> Any:
        return self.parent[f"{self.name}.{name}"]

    def __getattr__(self, name: str) -> SubCollection:
        if name.startswith("_") or name in NO_COLLECTIONS:
            raise AttributeError(name)
        return self[name]


NO_COLLECTIONS = {
    "with_options",
    "codec_options",
    "read_preference",
    "write_concern",
    "read_concern",
    "insert",
    "save",
    "find_raw_batches",
    "count",
    "update",
    "remove",
    "find_and_modify",
    "ensure_index",
    "map_reduce",
    "group",
    "inline_map_reduce",
    "reindex",
    "aggregate_raw_batches",
}


class Client:
    def __init__(self, *_: Any, **__: Any) -> None:
        self.databases: dict[str, Database] = {}
        _clients.append(self)

    def __getitem__(self, name: str) -> Database:
        if name not in self.databases:
            self.databases[name] = Database(self, name)
        return self.databases[name]

    get_database = __getattr__ = __getitem__

    def drop_database(self, name: str) -> None:
        if name in self.databases:
            self.databases.pop(name).release()

    def close(self) -> None:
        for name in list(self.databases):
            self.drop_database(name)


_clients: list[Client] = []

# -------------------------------------------------------------------- two collections at once


class Both:
    """What the tests call `cmp`: a call goes to both collections, and the results must be the same."""

    def __init__(self, collections: dict[str, Any]) -> None:
        self.collections = collections
        self.do = Caller(self, lambda _results: None)
        self.compare = self.compare_ignore_order = Caller(self, same_results)
        self.compare_exceptions = Caller(self, both_fail)


class Caller:
    def __init__(self, both: Both, check: Callable[[list[Any]], None]) -> None:
        self._both, self._check = both, check

    def sort_by(self, _key: Any) -> Caller:
        return self

    def __call__(self, *_: Any) -> Caller:
        return self

    def __getattr__(self, name: str) -> Any:
        def call(*arguments: Any, **named: Any) -> dict[str, Any]:
            results = {}
            for key, collection in self._both.collections.items():
                try:
                    results[key] = getattr(collection, name)(*copy.deepcopy(arguments), **copy.deepcopy(named))
                except Exception as error:
                    if self._check is not both_fail:
                        raise
                    results[key] = error
            self._check(list(results.values()))
            return results

        return call


def comparable(result: Any) -> Any:
    """Documents in any order and without the _id, which may be an ObjectId of its own."""
    if not hasattr(result, "__next__"):
        return result
    documents = [{name: value for name, value in document.items() if name != "_id"} for document in result]
    return sorted(documents, key=lambda document: repr(order_key(dict(sorted(document.items())))))


def same_results(results: list[Any]) -> None:
    theirs, ours = map(comparable, results)
    assert theirs == ours or order_key(theirs) == order_key(ours)


def both_fail(results: list[Any]) -> None:
    assert len({isinstance(result, Exception) for result in results}) == 1, results


# -------------------------------------------------------------------- the tests


def load(name: str) -> ModuleType:
    """Their module, with our client for MongoDB's."""
    helpers = ModuleType("tests.multicollection")
    helpers.MultiCollection = Both  # type: ignore[attr-defined]
    difference = ModuleType("tests.diff")
    difference.diff = lambda a, b: [] if comparable(a) == comparable(b) else [a, b]  # type: ignore[attr-defined]
    module = ModuleType(f"mongomock_{name}")
    source = lzma.decompress((FOLDER / f"{name}.py.xz").read_bytes())
    with pytest.MonkeyPatch.context() as patch:
        for helper in (ModuleType("tests"), helpers, difference):
            patch.setitem(sys.modules, helper.__name__, helper)
        exec(compile(source, name, "exec"), module.__dict__)
    if name == "comparisons":
        module.PymongoClient = Client  # type: ignore[attr-defined]
    else:
        theirs = ModuleType("mongomock")
        theirs.__dict__.update(mongomock.__dict__, MongoClient=Client, Collection=Collection)
        module.mongomock = theirs  # type: ignore[attr-defined]
    return module


def cases() -> Iterator[Any]:
    for module, only in ((load("collection_api"), ""), (load("comparisons"), "_CollectionComparisonTest")):
        for class_ in vars(module).values():
            if (
                not isinstance(class_, type)
                or not issubclass(class_, TestCase)
                or class_ is TestCase
                or (only and only not in [base.__name__ for base in class_.__mro__])
            ):
                continue
            for name in dir(class_):
                test = getattr(class_, name)
                if (
                    name.startswith("test")
                    and not getattr(class_, "__unittest_skip__", False)
                    and not getattr(test, "__unittest_skip__", False)
                ):
                    yield pytest.param(class_, name, id=f"{class_.__name__}-{name}")


@pytest.mark.filterwarnings("ignore:datetime.datetime.utc:DeprecationWarning:mongomock.*")
@pytest.mark.parametrize(("class_", "name"), list(cases()))
def test_a_case_of_mongomock_passes_or_is_listed_as_failing(class_: type[TestCase], name: str) -> None:
    short = name.removeprefix("test").lstrip("_") + ("" if class_.__name__ == "CollectionAPITest" else "*")
    reason = next((reason for reason, names in OTHERWISE.items() if short in names), None)
    case = class_(name)
    try:
        case.setUp()
        getattr(case, name)()
    except Exception:
        if reason is None:
            raise
    else:
        assert reason is None, f"it passes: take it from OTHERWISE ({reason})"
    finally:
        case.tearDown()
        while _clients:
            _clients.pop().close()
