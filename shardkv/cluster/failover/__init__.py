"""How a replica notices that its primary has failed, and takes its place."""
