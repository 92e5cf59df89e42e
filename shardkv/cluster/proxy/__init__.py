"""``cluster-proxy``: routes the requests of clients without cluster support and merges the replies. A request becomes a
*plan* (``plans``), a generator of *remote requests* (``remote_requests``) that the node sends."""
