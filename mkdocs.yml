# The manual as a site: `make docs` writes it to build/site. docs/site_hooks.py adds the pages that lie outside docs/.
site_name: PhantomDB
site_dir: build/site
use_directory_urls: false                # so that it can be read from files, without a server
strict: true
hooks: [docs/site_hooks.py]
exclude_docs: |
  /*.py
  __pycache__/
  /examples/notes/index.html
validation:
  links: {not_found: warn, anchors: warn, absolute_links: warn, unrecognized_links: warn}

theme:
  name: material
  font: false                            # they would come from another host
  icon: {logo: material/database}
  features: [navigation.tabs, navigation.footer, toc.integrate, content.code.copy]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: indigo}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: indigo}
extra: {generator: false}
extra_css: [site.css]

markdown_extensions:
  - toc: {permalink: true, toc_depth: 3}
  - pymdownx.highlight
  - pymdownx.superfences

plugins: [search]

nav:
  - Getting started:
      - Overview: index.md
      - start/tutorial.md
      - start/concepts.md
      - start/common-tasks.md
      - start/from-postgresql.md
      - start/from-sqlite.md
      - start/from-mongodb.md
      - start/status.md
      - changelog.md
  - Data and queries:
      - data/sql.md
      - data/routines.md
      - data/indexes.md
      - data/ranges.md
      - data/geospatial.md
      - data/collations.md
      - data/documents.md
      - data/collections.md
      - data/comparisons.md
      - data/graphql.md
      - data/graphql-queries.md
      - data/graphql-mutations.md
      - data/key-value.md
      - data/transactions.md
      - data/locks.md
      - data/text-search.md
      - data/vectors.md
      - data/document-search.md
  - Guides:
      - guides/app.md
      - guides/dev.md
      - guides/migrations.md
      - guides/types.md
      - guides/jobs.md
      - guides/routes.md
      - guides/testing.md
      - examples/tracker/README.md
      - guides/graphql-server.md
      - guides/access.md
      - examples/notes/README.md
      - guides/clients.md
      - guides/web-apps.md
      - guides/node.md
      - guides/subscriptions.md
      - guides/consumers.md
      - guides/python-in-sql.md
      - guides/import-export.md
      - guides/analytics.md
      - guides/copies.md
      - guides/shell.md
      - guides/console.md
      - guides/folder-url.md
      - guides/postgresql.md
      - guides/applications.md
      - guides/sqlalchemy.md
      - guides/mongodb.md
      - guides/spark.md
      - guides/hasura.md
  - Operations:
      - operations/checklist.md
      - operations/deployment.md
      - operations/server.md
      - operations/workers.md
      - operations/authentication.md
      - operations/backups.md
      - operations/upgrading.md
      - operations/storage.md
      - operations/memory.md
      - operations/monitoring.md
      - operations/metrics.md
      - operations/cluster.md
      - operations/failures.md
      - operations/sharding.md
      - operations/sharding-reference.md
      - security.md
  - Reference:
      - reference/api.md
      - reference/statements.md
      - reference/postgresql-differences.md
      - reference/mongodb-differences.md
      - reference/functions.md
      - reference/document-operators.md
      - reference/extensions.md
      - reference/errors.md
      - reference/options.md
      - reference/http.md
      - reference/protocol.md
      - reference/protocol-values.md
      - reference/protocol-failover.md
      - reference/benchmarks.md
      - reference/conformance.md
  - Internals:                           # a book of its own: see on_page_context in docs/site_hooks.py
      - Internals: [internals/README.md, contributing.md, internals/testing.md]
      - Design:
          - internals/architecture.md
          - internals/store.md
          - internals/queries.md
          - internals/executors.md
          - internals/changes.md
          - internals/tables.md
          - internals/frontends.md
          - internals/requests.md
          - internals/workers.md
          - internals/consensus.md
          - internals/distributed-transactions.md
          - internals/sharded-reads.md
          - internals/console-code.md
      - Formats: [formats.md, internals/formats-*.md]
      - Decisions: [decisions/store.md, decisions/queries.md, decisions/cluster.md]
      - Extending: [reference/plugin.md, internals/plans-and-indexes.md, internals/adding-*.md]
