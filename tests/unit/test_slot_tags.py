"""A tag for every slot."""

from shardkv.keyspace.slot_tags import tag_of_slot
from shardkv.keyspace.slots import SLOT_COUNT, key_slot


def test_every_slot_has_a_tag_that_leads_to_it() -> None:
    tags = [tag_of_slot(slot) for slot in range(SLOT_COUNT)]
    assert [key_slot(b"{%b}" % tag) for tag in tags] == list(range(SLOT_COUNT))
    assert all(1 <= len(tag) <= 3 and tag.isalnum() for tag in tags)


def test_a_slots_tag_is_the_first_of_the_shortest() -> None:
    assert [tag_of_slot(slot) for slot in (0, 1, 5, 80, 15495)] == [b"06S", b"Qi", b"460", b"avs", b"a"]
