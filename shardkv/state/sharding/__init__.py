"""Which slots this node serves, and where other requests are redirected."""
