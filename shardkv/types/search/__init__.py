"""Search: indexes over hashes and JSON documents, and the FT.* commands."""
