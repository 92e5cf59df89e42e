"""What ``check`` says about a survey of one shard."""

from shardkv_cli.advice.diagnosis import diagnose
from shardkv_cli.advice.examination import examine

from tests.unit.surveys import cluster

SHARD = cluster("a1 b1 c1", voters="a1 b1 c1", quorum=True)


def said(seen):
    return "\n".join(diagnose(seen, examine(seen))[0])
