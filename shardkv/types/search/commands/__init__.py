"""The FT.* commands. They import the query engine at first use, so that a node without an index never loads it."""
