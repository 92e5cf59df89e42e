"""The only module that reads meaning into the English sentences of servers. No I/O.

Redis gives most errors the code ERR, so only their text tells them apart. All other modules decide by the codes and
types that are made here.
"""

import re
from collections.abc import Mapping
from contextlib import suppress
from enum import Enum

from shardkv.cluster.phases import Reason, ReasonCode
from shardkv.errors import ReplyError


class Error(Enum):
    """The error replies that a tool acts on, each with a pattern for the beginning of its text."""

    UNKNOWN_COMMAND = "ERR unknown (sub)?command"
    NO_TRANSACTION = ".* without MULTI"
    TURNED_AWAY = "DENIED|ERR max number of clients"
    NO_CLUSTER = ".*cluster support disabled"
    UNKNOWN_NODE = "ERR Unknown node"
    NOT_A_REPLICA = "ERR .* to a replica"
    NOT_A_PRIMARY = "ERR .*only with masters"
    OWNS_SLOT = "ERR .*already the owner"
    PEER_NOT_HEARD = ".*has not answered"
    TARGET_HAS_KEY = "ERR Target instance replied with error: BUSYKEY "
    NO_KEY = "ERR no such key$"
    NEWER_PAYLOAD = "ERR DUMP payload version"
    LIBRARY_EXISTS = "ERR Library .* already exists$"
    #: A change of functions or indexes has arrived for the second time.
    ALREADY_APPLIED = ".*(ibrary not found|Unknown index name|Alias already exists)"


def says(reply: object, error: Error) -> bool:
    """Whether a reply, or the text of an error reply, is this error."""
    text = reply.text if isinstance(reply, ReplyError) else reply
    return isinstance(text, str) and re.match(error.value, text) is not None


def reason_in(facts: Mapping[str, str]) -> Reason:
    """Why a node is not ready, by its INFO. A code that this version does not know counts as none."""
    code, nodes = ReasonCode.NONE, facts.get("shardkv_not_ready_nodes", "").split(",")
    with suppress(ValueError):
        code = ReasonCode(facts.get("shardkv_not_ready_code", ""))
    return Reason(facts.get("shardkv_not_ready", ""), code, tuple(filter(None, nodes)))


def disk_error_in(sentence: str) -> str:
    """The part of a disk fault's reason that names the error, for a message."""
    return sentence.partition(": ")[2].partition(". ")[0]
