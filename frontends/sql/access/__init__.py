"""The statements about roles, grants and policies. query/access has what they mean.

roles.py       CREATE, ALTER and DROP ROLE; GRANT of a role; DROP OWNED
grants.py      GRANT and REVOKE on objects; ALTER DEFAULT PRIVILEGES
policies.py    CREATE, ALTER and DROP POLICY
"""
