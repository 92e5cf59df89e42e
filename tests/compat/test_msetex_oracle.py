"""MSETEX answers as valkey-server 9.1 does."""

from tests.support.differential import agree
from tests.support.oracle import Valkey

SCRIPT = r"""
MSETEX 2 a 1 b 2
MSETEX 2 a 1 b 2 NX
MSETEX 2 a 1 b 2 XX
MSETEX 2 a 1 c 2 XX
MSETEX 0 a 1
MSETEX x a 1
MSETEX -1 a 1
MSETEX 99999999999 a 1
MSETEX 2 a 1
MSETEX 1 a 1 b
MSETEX 1 a 1 NX XX
MSETEX 1 a 1 GET
MSETEX 1 a 1 EX
MSETEX 1 a 1 EX 0
MSETEX 1 a 1 EX abc
MSETEX 1 a 1 EX 5 PX 5
MSETEX 2 a 1 b 2 EX 100 NX
MSETEX 2 a 1 b 2 EX 100
TTL a
MSETEX 1 a 9 KEEPTTL
TTL a
MSETEX 1 a 9
TTL a
MSETEX 1 a 1 EXAT 1
EXISTS a
RPUSH list 1
MSETEX 1 list 1
TYPE list
COMMAND GETKEYS MSETEX 2 a 1 b 2 EX 10
COMMAND GETKEYSANDFLAGS MSETEX 2 a 1 b 2 EX 10
"""


def test_msetex_answers_as_in_valkey(valkey: Valkey) -> None:
    agree(valkey, SCRIPT)
