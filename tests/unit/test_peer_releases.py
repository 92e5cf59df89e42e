"""A peer's release is told from the fields that it sends."""

from __future__ import annotations

from dataclasses import replace

import pytest

from shardkv.cluster.bus.messages import VERSION, Header, SyncAck
from shardkv.cluster.releases import Release, release_of, release_of_acceptor
from shardkv.cluster.voters.records import NO_LIST

OLDEST = Header("a" * 40, 5, 4, bytes(2048), None, 7, "10.0.0.1", 7000, 0, 17000, 1, 0, True, "b" * 40, "", "")
WITH_VOTERS = replace(OLDEST, voters=NO_LIST)


@pytest.mark.parametrize("known", [each for each in Release if each is not Release.V0_6])
def test_a_header_shows_the_release_also_after_an_upgrade_or_a_rollback(known):
    headers = [OLDEST, WITH_VOTERS, *(replace(WITH_VOTERS, version=version) for version in (8, 9, VERSION, 99))]
    expected = [Release.V0_1, Release.V0_5, Release.V0_8, *3 * [Release.V0_9]]
    assert [release_of(header, known) for header in headers] == expected


@pytest.mark.parametrize(("knows_standby", "release"), [(False, Release.V0_5), (True, Release.V0_6)])
def test_later_headers_keep_what_an_acknowledgement_has_shown(knows_standby, release):
    ack = SyncAck(WITH_VOTERS, 1, 1, 0.0, True, "", None, knows_standby=knows_standby)
    assert release_of_acceptor(ack) is release
    assert release_of(WITH_VOTERS, release) is release
    assert release_of(OLDEST, release) is Release.V0_1


def test_nothing_is_assumed_of_a_peer_that_has_not_been_heard():
    questions = [name for name, member in vars(Release).items() if isinstance(member, property)]
    assert questions
    assert not any(getattr(Release.UNHEARD, name) for name in questions)
