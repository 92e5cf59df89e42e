"""What a node does for clients that know one node only (``cluster-proxy``): what goes where, and how the answers are
joined. A request becomes a *plan* (``plans``), which asks for *errands* (``remote_requests``); the node runs them."""
