"""Where the jobs' server is: ``URL`` with ``{}`` for the database, or else ``PORT`` on this host."""

import os


def url(database=0):
    return os.environ.get("URL", f"redis://127.0.0.1:{os.environ['PORT']}/{{}}").format(database)
