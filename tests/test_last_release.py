"""The last release's own fast tests of its public interface pass with the present code.

They come from git's history, so a change cannot adapt them. Each is a program that ran against the release.
"""

from __future__ import annotations

import subprocess
import sys
from itertools import chain
from pathlib import Path

import pytest

from tests.support.paths import environment
from tests.support.released import NEWEST, unpack

# Each part runs in a process of its own. Its patterns are paths below tests/.
PARTS = {
    "dbapi": "dbapi",
    "sqlalchemy": "sqlalchemy",
    "client": "client protocol",
    "embedded": "core/test_*.py core/access core/backups core/files core/python_functions concurrency",
    "plugins": "frontends/test_plugins.py test_pytest_plugin.py",
    "sql": "frontends/sql",
    "documents": "frontends/document",
    "graphql": "frontends/graphql",
    "postgres": "frontends/postgres",
    "server": "server",
    "cli": "cli",
}
IN_CI = "dbapi", "sqlalchemy"

# What may fail, by the reason why that breaks no program. A release empties both lists.
CORRECTED = {
    "an option without effect only warns, since 0.2.0 took it": [
        "client/test_python_data.py::test_what_cannot_be_read_is_refused_by_name",
        "core/files/test_load_arguments.py::test_a_frame_refuses_what_it_would_ignore",
        "core/files/test_load_arguments.py::test_a_file_refuses_what_it_would_ignore",
    ],
    "a definition keeps the function that it names, so another of that name need not be refused": [
        "core/access/test_owners.py::test_a_role_does_not_slip_its_function_into_the_view_of_another",
        "core/access/test_owners.py::test_a_body_refuses_what_hides_another_schema",
    ],
    "the schema has more fields and arguments, and these compare its whole text": [
        "frontends/graphql/test_functions.py::test_the_schema_is_valid_and_has_only_what_can_be_called",
        "frontends/graphql/test_queries.py::test_the_schema_equals_the_stored_file",
        "frontends/graphql/test_queries.py::test_a_table_prints_as_its_type",
    ],
    "a client's session() takes the name of a database, too": [
        (
            "client/test_parity.py::"
            "test_remote_classes_have_the_methods_and_arguments_of_local_ones[Database-RemoteDatabase]"
        )
    ],
    "a transaction has one more member for the engine, `exported`": [
        (
            "client/test_parity.py::"
            "test_remote_classes_have_the_methods_and_arguments_of_local_ones[Transaction-RemoteTransaction]"
        )
    ],
    "the private port takes connect() with its password, where it hung up": [
        "client/test_url.py::test_nobody_gets_in_without_the_password"
    ],
    "what was refused now works": [
        r"core/files/test_copy.py::test_a_bad_line_is_reported_and_nothing_is_loaded[1\ta\\\nb",
        "core/access/test_setups.py::test_what_holds_anyway_is_taken",
        "frontends/postgres/test_values.py::test_a_parameter_of_a_missing_type_is_refused_by_name",
        *[
            f"frontends/sql/test_utility.py::test_unsupported_utility_statements_are_refused_with_a_position[{text}]"
            for text in ("CLUSTER t", "SET TRANSACTION SNAPSHOT 'x'")
        ],
    ],
    "LANGUAGE c is refused with the error that PostgreSQL gives to all but superusers": [
        (
            "frontends/sql/definitions/test_statements.py::test_unsupported_ddl_is_refused_and_leaves_the_catalog_"
            "unchanged[create function f() returns int language c as 'x']"
        )
    ],
    "CASCADE drops the field, as in PostgreSQL": [
        (
            "frontends/sql/definitions/test_domains_of_parts.py::"
            "test_what_would_go_untested_or_lose_a_type_is_refused[DROP DOMAIN positive CASCADE]"
        )
    ],
    "a STABLE function does not see the rows of its statement, as in PostgreSQL": [
        "frontends/sql/routines/test_earlier_view.py::test_a_check_counts_the_rows_of_its_own_statement"
    ],
}
# These use parts of the source that no release has offered to programs.
INTERNAL = [
    "client/test_calls_once.py::test_old_receipts_are_removed",
    "client/test_lost_sessions.py",
    "frontends/postgres/test_values.py::test_a_binary_numeric_has_the_scale_of_its_column",
    (
        "frontends/sql/definitions/test_costs.py::"
        "test_a_replaced_function_and_a_renamed_label_leave_alone_what_does_not_use_them"
    ),
    "frontends/sql/definitions/test_costs.py::test_a_renamed_label_and_a_new_type_leave_other_entries_alone",
    "frontends/sql/definitions/test_costs.py::test_what_no_row_can_break_or_notice_reads_none",
    "frontends/sql/definitions/test_costs.py::test_what_a_search_has_found_outlasts_a_rollback_and_follows_the_object",
    "frontends/sql/definitions/test_statements.py::test_several_tables_are_dropped_together",
    *(
        f"frontends/document/test_cached_finds.py::test_{name}"
        for name in (
            "a_cached_find_gives_the_reply_of_the_general_path",
            "a_find_with_other_options_is_not_answered_from_the_cache",
            "a_cached_find_sees_changes",
            "damaged_messages_get_the_answer_of_the_general_path",
        )
    ),
    "frontends/document/test_pymongo.py::test_interrupting_a_connection_stops_its_aggregation",
    "frontends/document/pipelines/test_plans.py::test_a_result_of_too_many_groups_is_left_to_the_stages",
    "frontends/sql/syntax/test_nodes.py",
    "frontends/postgres/test_fast_calls.py",
    "frontends/postgres/test_known_locks.py",
    "frontends/sql/definitions/test_objects.py::test_every_class_has_a_kind_and_a_sample",
    "frontends/sql/definitions/test_templates.py::test_each_number_in_a_definition_is_renumbered_or_known_to_be_no_id",
    "frontends/sql/routines/test_call_attempts.py",
    "frontends/sql/test_compiled_state.py",
    "frontends/sql/test_context_queries.py",
    "frontends/sql/test_replanning.py",
    "protocol/test_messages.py::test_a_fault_of_the_fast_path_is_raised",
    "protocol/test_messages.py::test_answers_are_kept_for_a_client_that_does_not_read",
    "protocol/test_messages.py::test_calls_that_the_fast_path_cannot_answer_are_left_to_the_general_path",
    "protocol/test_messages.py::test_damaged_calls_are_answered_or_left_to_the_general_path",
    "protocol/test_messages.py::test_known_statements_are_answered_in_their_order",
    "server/graphql/test_brief_queries.py",
    "server/node/test_polling.py",
    "server/test_interpreter.py",
]


@pytest.mark.slow
@pytest.mark.parametrize(
    "part", [pytest.param(part, marks=() if part in IN_CI else pytest.mark.long(split=True)) for part in PARTS]
)
def test_the_tests_of_the_last_release_pass(part: str, tmp_path: Path) -> None:
    release = tmp_path / NEWEST
    unpack(NEWEST, release, "tests", "docs", "clients", "README.md", "pyproject.toml")
    command = [sys.executable, "-m", "pytest", "-q", "--tb=short", "-m", "not slow and not long"]
    for pattern in PARTS[part].split():
        paths = sorted(str(path.relative_to(release)) for path in release.glob(f"tests/{pattern}"))
        assert paths, f"the release has no tests/{pattern}"
        command += paths
    for name in chain(INTERNAL, *CORRECTED.values()):
        command.append(f"--{'deselect' if '::' in name else 'ignore'}=tests/{name}")
    done = subprocess.run(command, cwd=release, env=environment(release), capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout[-8000:] + done.stderr[-2000:]
