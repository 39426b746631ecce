"""Random tables, roles, grants, policies and views, and statements for the roles to run."""

from __future__ import annotations

from random import Random

ROLES = ("red", "green", "blue")
USERS = ("ada", "bob", "cy")
TABLES = ("t", "u", "w")
COLUMNS = ("id", "owner", "n", "label")
_SUB = "current_setting('request.jwt.claims', true)::jsonb ->> 'sub'"
_LEVEL = "(current_setting('request.jwt.claims', true)::jsonb ->> 'level')::integer"


def row(random: Random, number: int | None = None) -> str:
    owner, n = random.choice([*map(repr, USERS), "NULL"]), random.choice(["NULL", *"012345"])
    return f"({random.randint(1, 14) if number is None else number}, {owner}, {n}, '{random.choice('xyz')}')"


def _condition(random: Random, table: str, depth: int = 0) -> str:
    later = TABLES[TABLES.index(table) + 1 :]
    other = random.choice(later if later and random.random() < 0.95 else TABLES)  # now and then a recursion
    choices = [
        f"owner = {_SUB}",
        f"owner = {_SUB}",
        f"n <= {_LEVEL}",
        f"n > {random.randint(0, 3)}",
        "true",
        "owner = (SELECT whoami())",
        "label <> 'x'",
        "id % 2 = 0",
        "current_user = 'red'",
        "is_known(id)",
    ]
    if later or random.random() < 0.1:
        choices += [
            f"EXISTS (SELECT FROM {other} o WHERE o.id = {table}.n AND o.owner = {_SUB})",
            f"id IN (SELECT n FROM {other})",
        ]
    if depth == 0 and random.random() < 0.3:
        return f"({_condition(random, table, 1)}) {random.choice(['AND', 'OR'])} ({_condition(random, table, 1)})"
    return random.choice(choices)


def _grants(random: Random, relation: str) -> list[str]:
    statements = []
    for role in ROLES:
        for privilege in ("SELECT", "INSERT", "UPDATE", "DELETE"):
            chance, columns = random.random(), ", ".join(random.sample(COLUMNS, random.randint(2, 3)))
            if chance < 0.72 or (chance < 0.92 and privilege == "DELETE"):
                statements.append(f"GRANT {privilege} ON {relation} TO {role}")
            elif chance < 0.92:
                statements.append(f"GRANT {privilege} ({columns}) ON {relation} TO {role}")
    return statements


def rule(random: Random) -> str:
    """One more statement of the admin."""
    table, role = random.choice(TABLES), random.choice([*ROLES, "PUBLIC"])
    privilege = random.choice(["SELECT", "INSERT", "UPDATE", "ALL"])
    columns = random.choice(["", "", f"({random.choice(COLUMNS)})"])
    return random.choice(
        [
            policy(random, table),
            policy(random, table),
            f"GRANT {privilege} {columns} ON {table} TO {role}",
            f"REVOKE {privilege} {columns} ON {table} FROM {role}",
            f"DROP POLICY p{random.randint(0, 30)} ON {table}",
            f"ALTER TABLE {table} {random.choice(['ENABLE', 'ENABLE', 'DISABLE'])} ROW LEVEL SECURITY",
            f"GRANT {random.choice(ROLES)} TO {random.choice(ROLES)}",
            f"REVOKE {random.choice(ROLES)} FROM {random.choice(ROLES)}",
            f"ALTER ROLE {random.choice(ROLES)} {random.choice(['INHERIT', 'NOINHERIT', 'BYPASSRLS', 'NOBYPASSRLS'])}",
            f"ALTER VIEW {random.choice(['v', 'vv'])} SET (security_invoker = {random.choice(['on', 'off'])})",
        ]
    )


def policy(random: Random, table: str) -> str:
    command = random.choice(["ALL", "ALL", "SELECT", "SELECT", "INSERT", "UPDATE", "DELETE"])
    using = "" if command == "INSERT" or random.random() < 0.05 else f"USING ({_condition(random, table)})"
    has_check = command == "INSERT" or (command in ("ALL", "UPDATE") and random.random() < 0.4)
    return (
        f"CREATE POLICY p{random.randint(0, 30)} ON {table} AS "
        f"{'RESTRICTIVE' if random.random() < 0.15 else 'PERMISSIVE'} FOR {command} "
        f"TO {random.choice([*ROLES, 'PUBLIC', 'PUBLIC', 'PUBLIC', 'red, blue'])} {using} "
        + (f"WITH CHECK ({_condition(random, table)})" if has_check else "")
    )


def schema(random: Random) -> list[str]:
    statements = [f"CREATE ROLE {role}" for role in ROLES] + [
        "CREATE TABLE known (id integer)",
        "INSERT INTO known VALUES (1), (2), (5), (7), (11), (12)",
        f"CREATE FUNCTION whoami() RETURNS text STABLE LANGUAGE sql AS $$ SELECT {_SUB} $$",
        (
            "CREATE FUNCTION is_known(integer) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql "
            "AS 'SELECT EXISTS (SELECT FROM known WHERE id = $1)'"
        ),
    ]
    for table in TABLES:
        statements += [
            f"CREATE TABLE {table} (id int PRIMARY KEY, owner text, n int CHECK (n < 7), label text)",
            f"INSERT INTO {table} VALUES {', '.join(row(random, number) for number in range(1, 10))}",
            *_grants(random, table),
        ]
        statements += [f"CREATE INDEX ON {table} ({column})" for column in ("owner", "n") if random.random() < 0.5]
    for view, below, condition in (("v", "t", "id > 1"), ("vv", "v", "label <> 'z'")):
        statements += [
            (
                f"CREATE VIEW {view} WITH (security_barrier, security_invoker = {random.random() < 0.5}) AS "
                f"SELECT id, owner, n, label FROM {below} WHERE {condition}"
            ),
            *_grants(random, view),
        ]
    statements += [
        "CREATE FUNCTION count_t() RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM t'",
        "CREATE FUNCTION rows_u() RETURNS SETOF integer STABLE LANGUAGE sql AS 'SELECT id FROM u'",
        ("CREATE FUNCTION all_u() RETURNS SETOF integer STABLE SECURITY DEFINER LANGUAGE sql AS 'SELECT id FROM u'"),
        "GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO PUBLIC",
    ]
    for table in TABLES:
        if random.random() < 0.9:
            statements.append(f"ALTER TABLE {table} ENABLE ROW LEVEL SECURITY")
        statements += [policy(random, table) for _ in range(random.randint(1, 5))]
    return statements


def statement(random: Random) -> str:
    """What a role runs. Its result does not depend on the order of rows."""
    table, other = random.choice([*TABLES, *TABLES, "v", "vv"]), random.choice([*TABLES, "v"])
    column, number, base = random.choice(COLUMNS), random.randint(1, 10), random.choice(TABLES)
    where = random.choice(
        [
            "",
            f"WHERE id = {number}",
            f"WHERE id = {number}",
            f"WHERE n > {number % 5}",
            f"WHERE owner = '{random.choice(USERS)}'",
            "WHERE upper(label) = 'X' AND id < 3 + 4",
            f"WHERE id IN (SELECT n FROM {other})",
        ]
    )
    returning = random.choice(["", "", f"RETURNING {column}", "RETURNING 1"])
    change = random.choice(
        [
            f"n = {random.randint(0, 6)}",
            f"owner = '{random.choice(USERS)}'",
            "label = 'x'",
            "n = id % 5",
            "label = 'y', n = 1",
        ]
    )
    return random.choice(
        [
            f"SELECT * FROM {table} {where}",
            f"SELECT {column} FROM {table} {where}",
            f"SELECT count(*) FROM {table}",
            f"SELECT id FROM {table} {where} ORDER BY id DESC LIMIT 3",
            f"SELECT {column} FROM {base} {where} FOR UPDATE",
            f"SELECT owner, sum(n) FROM {table} {where} GROUP BY owner",
            (
                f"SELECT a.id, b.{column} FROM {table} a {random.choice(['', 'LEFT', 'FULL'])} "
                f"JOIN {other} b ON b.id = a.n"
            ),
            f"SELECT id, (SELECT max(n) FROM {other} b WHERE b.owner = a.owner) FROM {table} a",
            f"WITH c AS (SELECT id FROM {table}) SELECT * FROM c EXCEPT SELECT n FROM {other}",
            "SELECT count_t(), current_user",
            "SELECT * FROM rows_u()",
            "SELECT * FROM all_u()",
            f"INSERT INTO {table} VALUES {row(random)} {returning}",
            f"INSERT INTO {table} VALUES {row(random, random.randint(10, 30))} {returning}",
            f"INSERT INTO {table} (id, n) VALUES ({random.randint(10, 30)}, {random.randint(3, 8)})",
            f"INSERT INTO {base} VALUES {row(random)} ON CONFLICT {random.choice(['', '(id)'])} DO NOTHING",
            (
                f"INSERT INTO {base} VALUES {row(random)} ON CONFLICT (id) DO UPDATE SET "
                f"{random.choice(['n = 2', 'owner = excluded.owner', f'label = {base}.label'])} {returning}"
            ),
            f"UPDATE {table} SET {change} {where} {returning}",
            f"UPDATE {table} SET {change} {where} {returning}",
            f"UPDATE {base} a SET n = b.n FROM {other} b WHERE b.id = a.id + 1",
            f"DELETE FROM {table} {where} {returning}",
            f"WITH gone AS (DELETE FROM {base} {where} RETURNING id) SELECT count(*) FROM gone",
            (
                f"MERGE INTO {base} a USING (VALUES ({number + 2})) s (k) ON a.id = s.k WHEN MATCHED THEN "
                f"{random.choice(['DELETE', 'UPDATE SET n = 3'])} "
                "WHEN NOT MATCHED THEN INSERT VALUES (k, 'ada', 1, 'y')"
            ),
            f"TRUNCATE {base}",
        ]
    )
