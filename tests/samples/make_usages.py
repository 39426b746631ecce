"""Makes the sample of grants on types and languages. In the root of the repository:

python -m tests.samples.make_usages db && tar cJf tests/samples/usages.tar.xz db
"""

import sys

import phantomdb

with phantomdb.open(sys.argv[1], partitions=1) as db:
    db.sql("""CREATE ROLE bob; GRANT ALL ON SCHEMA public TO bob; REVOKE ALL ON LANGUAGE plpgsql FROM PUBLIC;
        ALTER DEFAULT PRIVILEGES REVOKE USAGE ON TYPES FROM PUBLIC; CREATE DOMAIN early AS int""")
    db.sql("CREATE DATABASE copy TEMPLATE main")
