"""What a node knows of the cluster's nodes, slots and leaders, and how it stores that."""
