"""Lua scripting: the sandbox, the `redis` table, reply conversion, the script cache and function libraries."""
