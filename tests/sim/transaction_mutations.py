"""Mutations that each disable one rule of transactions across shards. ``test_transactions.py`` must detect them."""

from collections.abc import Callable, Generator, Iterator
from typing import Any

import pytest

from shardkv.engine.cluster.transactions import coordinator
from shardkv.engine.cluster.transactions.coordinator import Phase, Transaction
from shardkv.engine.cluster.transactions.groups import Groups
from shardkv.engine.cluster.transactions.jobs import Job
from shardkv.engine.cluster.transactions.machine import Machine
from shardkv.engine.cluster.transactions.messages import Lock, Outcome
from shardkv.engine.cluster.transactions.participant import Participant
from shardkv.state.sharding.ledger import Ledger
from shardkv.state.sharding.locks import Hold, Locks
from shardkv.state.sharding.routing import Routes

type Mutation = Callable[[pytest.MonkeyPatch], None]


def locks_are_not_logged(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Ledger, "hold", lambda ledger, hold, keys, whole: ledger._locks.take(hold, keys, whole))


def steps_leave_before_the_record_is_logged(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Transaction, "_unlogged", property(lambda _: False, lambda *_: None), raising=False)


def grants_on_demand_are_not_logged(patch: pytest.MonkeyPatch) -> None:
    """A deposed coordinator then goes on with a script that its successor has finished."""

    def add(transaction: Transaction, grant: Any, keys: list[bytes]) -> Iterator[None]:
        transaction.grants[grant.anchor] = grant.grant
        transaction.places.update(dict.fromkeys(keys, grant.anchor))
        yield from ()

    patch.setattr(Transaction, "_add_demanded_grant", add)
    patch.setattr("shardkv.state.sharding.ledger.ENDED_MAX", 0)  # it would cover for the missing rule


def replies_of_steps_are_not_logged(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Ledger, "step", lambda ledger, hold, number, *logged: hold.replies.update({number: logged}))


def locks_are_released_before_the_end_is_logged(patch: pytest.MonkeyPatch) -> None:
    release = Transaction.release

    def hasty(transaction: Transaction) -> Iterator[None]:
        transaction.phase = Phase.DISMISSED
        return release(transaction)

    patch.setattr(Transaction, "release", hasty)


def old_locks_are_released_without_the_home(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Participant, "_is_orphan", staticmethod(lambda answer: True))


def old_locks_are_never_released(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Participant, "_is_orphan", staticmethod(lambda answer: False))


def records_are_not_recovered(patch: pytest.MonkeyPatch) -> None:
    def forget(machine: Machine) -> None:
        for id in machine.host.ledger.records.keys() - machine._running.keys():
            machine.host.ledger.end(id)

    patch.setattr(Machine, "_recover", forget)


def scripts_take_no_script_lock(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Job, "_needs_script_lock", lambda job: False)


def ordinary_requests_do_not_wait(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Locks, "stops", lambda locks, claim: False)


def watches_are_not_checked(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Participant, "_are_watches_intact", lambda participant, message: True)


def slots_move_with_their_locks(patch: pytest.MonkeyPatch) -> None:
    obstacles = Locks.obstacles
    patch.setattr(Locks, "obstacles", lambda locks, claim: obstacles(locks, claim) if claim.keys else [])


def groups_fall_apart_after_they_have_written(patch: pytest.MonkeyPatch) -> None:
    share = Groups._finish

    def finish(groups: Groups, group: Any, outcome: Outcome) -> None:
        if outcome.replies is not None:
            share(groups, group, outcome)
            return
        for _, own, alone in group.members:
            alone(own)

    patch.setattr(Groups, "_finish", finish)


def primaries_without_slots_go_on(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Machine, "_has_lost_shard", lambda machine, view: False)


def scripts_do_not_fence_their_slot(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(coordinator, "LockSlot", Lock)


def local_scripts_take_turns(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Transaction, "is_local", property(lambda _: False, lambda *_: None), raising=False)


def the_journal_is_not_logged(patch: pytest.MonkeyPatch) -> None:
    catch_up = Transaction.catch_up

    def forgetful(transaction: Transaction, steps: list, inputs: list[bytes]) -> None:
        catch_up(transaction, [], inputs)
        transaction._steps = len(steps)

    patch.setattr(Transaction, "catch_up", forgetful)


def keys_of_the_journal_are_not_locked(patch: pytest.MonkeyPatch) -> None:
    hold = Ledger.hold

    def declared_only(ledger: Ledger, held: Hold, keys: list[bytes], whole: bool) -> None:
        hold(ledger, held, [key for key in keys if not key.endswith(b"half")], whole)

    patch.setattr(Ledger, "hold", declared_only)


def inputs_are_not_logged(patch: pytest.MonkeyPatch) -> None:
    def log_input(transaction: Transaction, value: bytes) -> Generator[None, None, bytes]:
        yield from ()
        return value

    patch.setattr(Transaction, "log_input", log_input)


def keys_of_the_home_slot_need_no_script_lock(patch: pytest.MonkeyPatch) -> None:
    demand = Transaction.demand

    def lenient(transaction: Transaction, keys: list[bytes]) -> Iterator[None]:
        transaction.slot = transaction.home
        return demand(transaction, keys)

    patch.setattr(Transaction, "demand", lenient)


def migrating_slots_are_listed_despite_their_locks(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Routes, "_slot_to_drain", lambda routes, command, word: 0)


#: Each with whether only rare histories detect it. The others have scenarios of their own.
MUTATIONS: dict[Mutation, bool] = {
    locks_are_not_logged: False,
    steps_leave_before_the_record_is_logged: False,
    replies_of_steps_are_not_logged: False,
    locks_are_released_before_the_end_is_logged: True,
    old_locks_are_released_without_the_home: False,
    old_locks_are_never_released: False,
    records_are_not_recovered: True,
    scripts_take_no_script_lock: False,
    ordinary_requests_do_not_wait: False,
    watches_are_not_checked: False,
    slots_move_with_their_locks: True,
}
