"""Several clients at once on a node and on Redis 8.8, and a comparison of all that each of them receives.

``machine`` draws from all commands and their arguments. This draws few of them, but from clients in every state: with
RESP2 and RESP3, over TLS, in transactions, blocked, subscribed and caching, under ACL rules that keep changing and
while keys are evicted. The node gets its requests cut at random bytes, and must send push messages without being asked.
"""
