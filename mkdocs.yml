# `make site` builds the manual into build/site. The navigation has the order of docs/index.md.
site_name: shardkv
site_dir: build/site
strict: true
use_directory_urls: false
hooks: [docs/site_hooks.py]
exclude_docs: |
  site_hooks.py
  __pycache__
not_in_nav: |
  /source/
  /CHANGELOG.md
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false  # The fonts would come from the network.
  features: [navigation.sections, navigation.footer, content.code.copy, search.highlight]
# The theme would load Mermaid from the network, unless the page has it already.
extra_javascript: [mermaid.min.js]
extra:
  polyfills: [site.js]  # These scripts run before the theme's, which sends the query of the page's address at once.
extra_css: [site.css]

plugins:
  - search:
      pipeline: [stemmer]  # The filter for common words would drop commands such as GET.

markdown_extensions:
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify { kwds: { case: lower } }  # the anchors of GitHub
  - pymdownx.superfences:
      custom_fences:
        - { name: mermaid, class: mermaid, format: !!python/name:pymdownx.superfences.fence_code_format "" }

nav:
  - Contents: index.md
  - Start:
      - When to use it: when-to-use.md
      - Using shardkv: using.md
      - Deploying: deploying.md
      - Migrating: migration.md
  - Concepts:
      - How it works: how-it-works.md
      - The endpoint port: endpoint.md
      - Durability: durability.md
      - Persistence: persistence.md
      - Reliability: reliability.md
  - Building applications:
      - Clients: clients.md
      - Testing: testing.md
      - Across shards: proxy.md
      - JSON: json.md
      - Search: search.md
      - Aggregation: aggregation.md
      - Vector sets: vectors.md
      - Time series: timeseries.md
      - Probabilistic types: probabilistic.md
      - Modules: modules.md
  - Operating:
      - Operating a cluster: operating.md
      - Bad days: bad-days.md
      - Backups: backups.md
      - Monitoring: monitoring.md
      - Configuring: configuring.md
      - Sizing: sizing.md
      - Security: security.md
      - Growing: growing.md
      - Upgrading: upgrading.md
      - Containers and systemd: containers.md
      - Automatic repair: repair.md
  - Reference:
      - Commands: commands.md
      - Options: options.md
      - shardkv-admin: admin.md
      - Metrics: metrics.md
      - Differences from Redis: differences.md
      - Performance: performance.md
      - Further figures: further-figures.md
      - The import in detail: import.md
      - How a node behaves: node-behaviour.md
      - How a node stops: stopping.md
      - Moving slots: moving-slots.md
      - Interfaces: interfaces.md
  - Internals:
      - Architecture: architecture.md
      - Contributing: contributing.md
