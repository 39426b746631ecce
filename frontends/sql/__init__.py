"""The SQL frontend: PostgreSQL's dialect, read by its own parser, compiled to plans of core."""

SERVICES = {
    "interpreter": "phantomdb.frontends.sql.routines.run:Interpreter",
    "settings": "phantomdb.frontends.sql.frontend:settings_of",
    "change binder": "phantomdb.frontends.sql.foreign_changes:bind_change",
    "inliner": "phantomdb.frontends.sql.routines.plans:with_bodies",
    "inlined functions": "phantomdb.frontends.sql.routines.plans:functions_inlined",
}
