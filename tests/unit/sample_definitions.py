"""Definitions of indexes and functions."""

from shlex import split


def library(name, result=1):
    return f"#!lua name={name}\nredis.register_function('{name}', function() return {result} end)"


CREATED = [
    split("FT.CREATE kept SCHEMA t TEXT"),
    split("FT.CREATE gone SCHEMA t TEXT"),
    ["FT.ALIASADD", "steady", "kept"],
    ["FT.ALIASADD", "moved", "gone"],
    ["FT.ALIASADD", "lost", "gone"],
    split("FT.DICTADD words a b"),
    ["FUNCTION", "LOAD", library("kept")],
    ["FUNCTION", "LOAD", library("gone")],
]
CHANGED = [
    split("FT.ALTER kept SCHEMA ADD weight NUMERIC"),
    split("FT.SYNUPDATE kept 1 cat kitten"),
    ["FT.ALIASUPDATE", "moved", "kept"],
    ["FT.DROPINDEX", "gone"],
    split("FT.CREATE later SCHEMA t TAG"),
    ["FT.DICTDEL", "words", "a"],
    ["FUNCTION", "LOAD", "REPLACE", library("kept", 2)],
    ["FUNCTION", "DELETE", "gone"],
]
