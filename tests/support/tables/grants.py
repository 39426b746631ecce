"""One object of each kind in two schemas, and random grants on them to a role, to the roles above it, and to PUBLIC."""

from __future__ import annotations

from random import Random

SCHEMAS = ("public", "side")
OBJECTS = (
    "CREATE ROLE staff; CREATE ROLE team IN ROLE staff; CREATE ROLE member IN ROLE team; CREATE SCHEMA side;"
    + "".join(
        f"""CREATE TABLE {schema}.t (id integer PRIMARY KEY DEFAULT 1, a integer);
    CREATE TABLE {schema}.u (id integer PRIMARY KEY DEFAULT 1, a integer);
    ALTER TABLE {schema}.u ENABLE ROW LEVEL SECURITY;
    CREATE POLICY p ON {schema}.u FOR SELECT TO staff USING (id IN (SELECT id FROM {schema}.t));
    CREATE VIEW {schema}.v AS SELECT id, a FROM {schema}.t;
    CREATE VIEW {schema}.w WITH (security_invoker) AS SELECT id, a FROM {schema}.t;
    CREATE SEQUENCE {schema}.s;
    CREATE FUNCTION {schema}.f() RETURNS integer STABLE LANGUAGE sql AS 'SELECT 1';
    CREATE FUNCTION {schema}.g() RETURNS integer STABLE SECURITY DEFINER LANGUAGE sql AS 'SELECT 1';"""
        for schema in SCHEMAS
    )
)


def random_grants(random: Random) -> str:
    statements = [f"ALTER ROLE team {random.choice(['INHERIT', 'INHERIT', 'NOINHERIT'])}"]
    if random.random() < 0.15:
        statements.append("GRANT reader TO staff")
    for schema in SCHEMAS:
        rights = [f"USAGE ON SCHEMA {schema}"] * 3 + [f"EXECUTE ON FUNCTION {schema}.{name}" for name in "fg"]
        rights += [f"{privilege} ON SEQUENCE {schema}.s" for privilege in ("SELECT", "USAGE", "UPDATE")]
        rights += [
            f"{privilege} ON {schema}.t" for privilege in ("INSERT", "INSERT (a)", "UPDATE (a)", "DELETE", "TRUNCATE")
        ]
        rights += [f"SELECT {columns} ON {schema}.{name}" for columns in ("", "(id)", "(a)") for name in "tuvw"]
        statements += [
            f"GRANT {right} TO {random.choice(['member', 'team', 'staff', 'PUBLIC'])}"
            for right in rights
            if random.random() < 0.4
        ]
    return ";".join(statements)
