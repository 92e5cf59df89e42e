"""Plans new clusters, the places of replicas and voters, and moves of slots."""
