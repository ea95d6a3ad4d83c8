# "make site" builds the manual in bin/site. The pages are the Markdown files of the repository: see hooks.py.
site_name: vtop
site_description: A replicated commit log for any Kafka client
docs_dir: theme
site_dir: ../../bin/site
strict: true
hooks: [hooks.py]

nav:
  - Start:
      - What vtop is: README.md
      - Tutorial: docs/tutorial.md
      - Install: docs/install.md
  - Concepts:
      - Concepts: docs/concepts.md
      - Guarantees: docs/guarantees.md
      - Performance: docs/performance.md
  - Building:
      - Build an application: docs/applications.md
      - Kafka clients: docs/kafka.md
      - Topics and groups: docs/topics.md
      - Transactions: docs/transactions.md
      - Queues: docs/queues.md
      - Schemas: docs/schemas.md
      - Examples:
          - Go: examples/go/README.md
          - Java: examples/java/README.md
          - Python: examples/python/README.md
          - JavaScript: examples/javascript/README.md
  - Operating:
      - Every day:
          - Operations: docs/operations.md
          - Troubleshooting: docs/troubleshooting.md
          - Console: docs/console.md
          - Upgrade: docs/upgrade.md
          - Drills: docs/drills.md
      - Set up:
          - Security: docs/security.md
          - Monitoring: docs/monitoring/README.md
          - Backup: docs/backup.md
          - Tiering: docs/tiering.md
          - Stores: docs/stores.md
          - Kubernetes: docs/kubernetes.md
      - Come from Kafka:
          - Move from Kafka: docs/move.md
          - Import: docs/import.md
  - Reference:
      - Commands: docs/commands.md
      - Admin API: docs/admin-api.md
      - Settings and codes: docs/reference.md
      - Differences from Kafka: docs/kafka-differences.md
      - Tests of clients: test/clients/README.md
      - Tests of the ecosystem: test/ecosystem/README.md
      - Changelog: CHANGELOG.md
      - Security policy: SECURITY.md
  - Internals:
      - Architecture: docs/internals/architecture.md
      - Protocol: docs/internals/protocol.md
      - Formats: docs/internals/format.md
      - Testing: docs/internals/testing.md
      - Faults: docs/internals/faults.md
      - Benchmarks: docs/internals/benchmarks.md
      - Contributing: CONTRIBUTING.md

# With "strict", each of these fails the build.
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false # the theme's fonts would come from the internet
  icon:
    logo: material/format-list-numbered
  features: [navigation.tabs, navigation.sections, navigation.footer, toc.follow, search.highlight, content.code.copy]
  palette:
    - media: "(prefers-color-scheme: light)"
      primary: blue grey
      accent: blue
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: blue grey
      accent: blue
extra_css: [site.css]
extra_javascript: [site.js]

# The site works from the file system, without a server. Its search then needs this script in place of a worker.
plugins: [search, offline]
extra:
  polyfills: [vendor/iframe-worker/shim/index.js]

# These make the pages and their anchors come out as they do on GitHub.
markdown_extensions:
  - tables
  - mdx_truly_sane_lists
  - toc:
      permalink: true
      toc_depth: 3
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
  - pymdownx.highlight:
      default_lang: sh
      pygments_lang_class: true
  - pymdownx.superfences:
      relaxed_headers: true # for "sh run"
      custom_fences:
        - {name: mermaid, class: mermaid, format: !!python/name:pymdownx.superfences.fence_code_format ""}
