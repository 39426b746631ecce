"""Makes the sample of columns of regclass, and of the catalog's rows for revoked functions and resolved definitions.

python tests/samples/make_resolved.py db && tar cJf tests/samples/resolved-format-6.tar.xz db
"""

import sys

import phantomdb

with phantomdb.open(sys.argv[1]) as db:
    db.sql("""
        CREATE SCHEMA shop; SET search_path = shop; SET DateStyle = DMY; CREATE ROLE clerk;
        CREATE DOMAIN code AS int; CREATE DOMAIN short_code AS code;
        CREATE TABLE bill (id int PRIMARY KEY, day date); INSERT INTO bill VALUES (1, '1/2/2024');
        CREATE TABLE watched (relation regclass, type regtype); INSERT INTO watched VALUES ('bill', 'code');
        CREATE FUNCTION since(first bigint) RETURNS bigint
            RETURN (SELECT count(*) FROM bill WHERE id >= first AND day = '1/2/2024');
        CREATE VIEW public.report AS
            SELECT *, since(id) AS later, to_jsonb(bill), 'bill_pkey'::regclass::text AS key FROM bill ORDER BY later;
        GRANT SELECT ON public.report, bill TO clerk; REVOKE EXECUTE ON FUNCTION since FROM PUBLIC""")
