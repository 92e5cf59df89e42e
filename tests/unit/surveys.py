"""Surveys that are made up, for the tests of the advice."""

from dataclasses import replace

from shardkv_cli.address import Address
from shardkv_cli.advice.risks import risks
from shardkv_cli.survey.reports import AnsweringNode, SilentNode, Survey
from shardkv_cli.survey.view import NodeLine


def cluster(*shards, spares="", voters="", quorum=False):
    """A shard is its nodes, the primary first. The node ``a1`` is at a:1."""

    def report(name, primary, slots, copies=()):
        flags = ("slave",) if primary else ("master",)
        line = NodeLine(name, name[0], int(name[1:]), 0, flags, primary, 1, True, slots)
        durable = {"durability": "agreed", "in_sync": tuple(copies)} if quorum and not primary else {}
        return AnsweringNode(line, line.address, (), "ok", votes=name in voters.split(), quorum=quorum, **durable)

    nodes = []
    for number, (head, *rest) in enumerate(map(str.split, shards)):
        nodes.append(report(head, None, ((number, 16383 if number == len(shards) - 1 else number),), rest))
        nodes += [report(name, head, ()) for name in rest]
    return Survey(Address("a", 1), (*nodes, *(report(name, None, ()) for name in spares.split())))


def but(seen, name, flags=(), **changes):
    """Change one node. With a ``failure`` it falls silent."""

    def changed(node):
        if "failure" in changes:
            node = SilentNode(node.line, node.address, "", votes=node.votes)
        return replace(node, line=replace(node.line, flags=node.line.flags + flags), **changes)

    return replace(seen, nodes=tuple(changed(node) if node.line.id == name else node for node in seen.nodes))


def said(seen):
    return [risk.text for risk in risks(seen)]
