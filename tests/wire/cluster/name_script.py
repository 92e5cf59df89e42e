"""The script for the tests of host names."""

SCRIPT = """local function now() local t = redis.call('TIME') return t[1] + t[2] / 1e6 end
local stop = now() + 7 while now() < stop do end return redis.call('INCR', KEYS[1])"""
