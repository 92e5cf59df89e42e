"""Checks the models exhaustively with spin. ``make model`` runs these tests, and prints the numbers of states."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.debian_packages import Apt, has_apt, run

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def spin(tmp_path_factory):
    """The program on the PATH, or else Debian's, unpacked into the virtual environment."""
    home = Path(sys.prefix) / "spin"
    program = Path(shutil.which("spin") or home / "usr/bin/spin")
    if not program.exists():
        assert has_apt(), "install spin with the system's package manager"
        for package in Apt(tmp_path_factory.mktemp("spin") / "apt", beside=True).download("spin"):
            run("dpkg-deb", "--extract", str(package), str(home))
    return program


def check(spin, folder, *, terms=2, writes=1, changes=0, new_copies=0, without=0, **others):
    """Return the report of the verifier. ``changes`` counts those of the set after a leader's first, and ``new_copies``
    the restarts and full syncs."""
    bounds = {"TERMS": terms, "WRITES": writes, "CHANGES": changes, "NEW_COPIES": new_copies, "WITHOUT": without}
    return verify(spin, folder, "quorum.pml", bounds | {"RESET": 0, "DISKS": 0, "FIRST_SET": 7} | others)


def check_handover(spin, folder, **changes):
    """Each shard may have so many failovers and restarts."""
    bounds = {"OFFERS": 2, "WRITES": 1, "FAILOVERS": 1, "RESTARTS": 1, "LATE_HEADERS": 1, "WITHOUT": 0}
    return verify(spin, folder, "handover.pml", bounds | {"RETURNS": 0, "WITHOUT_LEADERS": 0} | changes)


def verify(spin, folder, model, bounds, *options):
    for words in (
        [spin, *(f"-D{name}={value}" for name, value in bounds.items()), "-a", Path(__file__).with_name(model)],
        ["cc", "-O2", "-w", "-DSAFETY", "-DNOREDUCE", "-DMEMLIM=8000", "-o", "pan", "pan.c"],
        ["./pan", "-n", "-w25", *options],
    ):
        report = subprocess.run(words, cwd=folder, capture_output=True, text=True, check=True).stdout
    return report


@pytest.mark.parametrize("bounds", [{"changes": 2}, {"changes": 1, "new_copies": 1}, {"terms": 3}], ids=str)
def test_the_rules_keep_their_guarantees(spin, tmp_path, bounds):
    assert_holds(check(spin, tmp_path, **bounds), bounds)


def assert_holds(report, bounds):
    assert "errors: 0" in report, report
    assert not re.search("not completed|too small", report), report
    print(bounds, *re.findall(r"\S+ states, stored", report))


@pytest.mark.parametrize("rule", [1, 2, 3, 4, 5])
def test_each_rule_is_needed(spin, tmp_path, rule):
    assert "assertion violated" in check(spin, tmp_path, changes=1, new_copies=int(rule == 4), without=rule)


def test_the_best_disk_may_lead_after_all_members_have_restarted(spin, tmp_path):
    assert_holds(check(spin, tmp_path, new_copies=2, DISKS=1, FIRST_SET=3), "the comparison")


def test_another_disk_may_not(spin, tmp_path):
    assert "assertion violated" in check(spin, tmp_path, new_copies=2, without=6, DISKS=1, FIRST_SET=3)


def test_a_voter_may_lose_its_records_together_with_its_id(spin, tmp_path):
    assert_holds(check(spin, tmp_path, changes=1, new_copies=1, RESET=1), "a new ID")


def test_a_voter_must_keep_its_records_for_as_long_as_its_id(spin, tmp_path):
    assert "assertion violated" in check(spin, tmp_path, changes=1, new_copies=1, RESET=2)


@pytest.mark.parametrize("bounds", [{}, {"OFFERS": 3, "RESTARTS": 0, "LATE_HEADERS": 0}], ids=str)
def test_a_slot_changes_its_owner_exactly_once(spin, tmp_path, bounds):
    assert_holds(check_handover(spin, tmp_path, **bounds), bounds)


@pytest.mark.parametrize("rule", [1, 3, 5])
def test_each_rule_of_the_handover_is_needed(spin, tmp_path, rule):
    assert "assertion violated" in check_handover(spin, tmp_path, WITHOUT=rule)


#: Bounds under which the replaced primaries of both shards, of the first source and of the first target return.
RETURNING = [{"RETURNS": 3, "LATE_HEADERS": 0}, {"RETURNS": 1, "RESTARTS": 0}, {"RETURNS": 2, "RESTARTS": 0}]


@pytest.mark.parametrize("bounds", RETURNING, ids=str)
def test_a_replaced_primary_changes_nothing(spin, tmp_path, bounds):
    assert_holds(check_handover(spin, tmp_path, **bounds), bounds)


@pytest.mark.parametrize("rule", [1, 2])
def test_a_replaced_primary_does_harm_without_each_rule_about_leaders(spin, tmp_path, rule):
    assert "assertion violated" in check_handover(spin, tmp_path, **RETURNING[0], WITHOUT_LEADERS=rule)


#: Four successive voter lists, as ``acceptors.pml`` reads them.
CHANGES = {
    "replacing the only voter": {"IDS": 1326, "KINDS": 3333},
    "replacing two of three": {"IDS": 7326, "KINDS": 3333},
    "after an upgrade": {"IDS": 1322, "KINDS": 1123},
    "after an upgrade, with another voter": {"IDS": 1132, "KINDS": 1233},
}


def check_acceptors(spin, folder, change, **bounds):
    defaults = {"WITHOUT": 0, "FORCE": 0, "FORGETS": 0}
    return verify(spin, folder, "acceptors.pml", defaults | CHANGES[change] | bounds)


@pytest.mark.parametrize("leases", [0, 1])
@pytest.mark.parametrize("change", CHANGES)
def test_the_acceptors_may_change(spin, tmp_path, change, leases):
    assert_holds(check_acceptors(spin, tmp_path, change, LEASES=leases), change)


@pytest.mark.parametrize(
    "bounds", [{"WITHOUT": 1}, {"WITHOUT": 2}, {"IDS": 1322, "KINDS": 1133}, {"FORCE": 1}], ids=str
)
def test_a_change_of_acceptors_needs_each_rule_and_the_consent_of_the_voters(spin, tmp_path, bounds):
    assert "assertion violated" in check_acceptors(spin, tmp_path, "replacing the only voter", LEASES=0, **bounds)


def test_a_voter_must_keep_its_voter_list_for_as_long_as_its_id(spin, tmp_path):
    assert "assertion violated" in check_acceptors(spin, tmp_path, "replacing the only voter", LEASES=1, FORGETS=1)


def check_competing(spin, folder, **bounds):
    """A proposer may wait for ever, which ``-E`` allows."""
    defaults = {"FIRST": 1, "STEPS": 3, "LEASES": 0, "WITHOUT": 0}
    return verify(spin, folder, "competing_changes.pml", defaults | bounds, "-E")


@pytest.mark.parametrize("leases", [0, 1])
@pytest.mark.parametrize("bounds", [{}, {"FIRST": 3, "STEPS": 2}, {"FIRST": 7, "STEPS": 2}], ids=str)
def test_changes_of_voters_may_compete(spin, tmp_path, bounds, leases):
    assert_holds(check_competing(spin, tmp_path, LEASES=leases, **bounds), bounds)


@pytest.mark.parametrize("rule", [1, 2, 3, 4, 5, 6, 7])
def test_competing_changes_need_each_rule(spin, tmp_path, rule):
    bounds = {} if rule in (1, 7) else {"FIRST": 3, "STEPS": 2}
    assert "assertion violated" in check_competing(spin, tmp_path, WITHOUT=rule, LEASES=int(rule == 5), **bounds)
