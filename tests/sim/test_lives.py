"""A sample of ``make lives``, with the first seeds."""

import pytest

from tests.sim import mutations
from tests.sim.lives.life import Life, setup_of
from tests.sim.lives.small_life import SmallLife
from tests.sim.lives.world import Violation


@pytest.mark.parametrize("number", range(6))
def test_a_random_life_keeps_every_guarantee(seed, number):
    print(f'To replay it: make lives ARGS="--seed {seed + number} --replay"')
    Life(seed + number, setup_of(seed + number)).live()


@pytest.mark.parametrize("mutation", [mutations.answer_too_early, mutations.change_the_set_alone])
def test_a_life_notices_an_electable_copy_that_lacks_a_write(monkeypatch, seed, mutation):
    mutation(monkeypatch)
    with pytest.raises(Violation, match="electable"):
        [SmallLife(seed + number).live() for number in range(40)]


def test_a_replaced_primary_with_a_slow_disk_answers_for_no_slot_that_its_successor_has_taken():
    SmallLife(455412337).live()


def test_a_member_without_keys_takes_over_from_a_primary_outside_the_set():
    SmallLife(971980275).live()


def test_a_primary_with_an_older_disk_and_a_handshake_does_not_serve_beside_its_successor():
    SmallLife(552200454).live()


def test_a_node_that_is_reset_while_a_move_to_it_is_delayed_returns_to_its_shard():
    SmallLife(711363965).live()


def test_a_primary_does_not_serve_a_slot_that_only_its_older_disk_has_taken():
    SmallLife(776788002).live()


def test_a_forced_successor_takes_no_lease_from_a_pause_for_another_replica():
    SmallLife(437537765).live()


def test_a_forced_successor_loses_only_the_writes_to_slots_that_it_takes_back():
    SmallLife(971980561).live()


def test_a_forced_successor_shares_only_the_slots_that_it_takes_back():
    SmallLife(456715049).live()


def test_only_a_forced_successor_lacks_the_keys_that_had_arrived():
    SmallLife(266615485).live()


def test_a_replica_that_takes_the_winner_of_a_manual_failover_for_failed_does_not_serve_beside_it():
    Life(447501320).live()


def test_two_nodes_without_slots_that_replicate_each_other_can_join_another_shard():
    SmallLife(677341541).live()


def test_a_replica_is_moved_whose_primary_has_left_their_emptied_shard_and_then_lost_its_id():
    SmallLife(183606397).live()


@pytest.mark.parametrize("life", [984567511, 340176559])
def test_no_life_replaces_the_disk_with_the_only_copy_of_a_slot(life):
    SmallLife(life).live()


def test_fix_assigns_an_arriving_slot_whose_offer_the_successor_has_not_heard_of():
    SmallLife(140884506).live()


def test_a_replica_does_not_follow_a_primary_with_an_older_disk_into_another_shard():
    SmallLife(140884707).live()


def test_a_replica_that_was_cut_off_may_lack_a_key_that_was_written_later_and_has_moved():
    SmallLife(135565848).live()


def test_a_primary_gets_no_lease_for_the_shard_that_it_led_on_its_older_disk():
    SmallLife(456715211).live()


def test_takeover_replaces_a_primary_with_an_older_disk_in_a_shard_without_slots():
    SmallLife(539376939, setup_of(539376939)).live()


def test_a_forced_successor_that_never_led_may_keep_old_keys_of_its_shards_last_slot():
    SmallLife(539376962, setup_of(539376962)).live()


def test_the_only_voter_takes_no_write_on_an_older_disk_while_its_replicas_ignore_it():
    SmallLife(890990254).live()


@pytest.mark.parametrize("number", range(6))
def test_a_small_life_keeps_every_guarantee(seed, number):
    print(f'To replay it: make lives ARGS="--seed {seed + number} --small --replay"')
    SmallLife(seed + number, setup_of(seed + number)).live()
