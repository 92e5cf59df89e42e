"""The links between nodes, their pings and gossip, and the detection of failures."""
