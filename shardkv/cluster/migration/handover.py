"""The handover at the end of an atomic migration, in which slots change their owner exactly once. This module is the
source's part, and ``taking.py`` is the target's.

When the target has caught up, the source sends ACCEPT, and the target answers with the number of an *offer*. The source
records the offer, and offers again if it suspects the target meanwhile. Then it pauses writes to the slots, sends the
last ones, and sends TAKE with that number. The target records its decision on its replicas and its disk, and claims the
slots with a new epoch. The source sees the claim, redirects its clients, and deletes the keys (``losses.py``).

1. Each offer has a number and one outcome: it is taken or withdrawn. The target draws the number and keeps it only in
   memory, so no other process can take the offer. A message with the number of an offer that is over changes nothing.
2. The target draws a number only if it takes writes. The source pauses nothing before it has the number, and before the
   offer is on its disk and known to every replica that could replace it (``fencing.py``).
3. Until the source asks the target to take the slots, it can withdraw the offer by itself. From then on the slots are
   *in doubt*, and the source does not serve them. Only the leader of the target's shard ends the doubt, by claiming
   the slots or by answering ``WithdrawOffer``. After a restart or a failover of the source, all its offers are in
   doubt.
4. A doubt never ends by time. Requests for the slots wait for ``Settings.handover_timeout``, and then get TRYAGAIN.
5. A node offers slots only when their previous owner has released them for good. So a target that has taken an offer
   still has its slots for as long as the source may ask about it.

If the target's shard is lost, the operator forgets its nodes. That ends their offers, and their claims no longer count.
``tests/model/handover.pml`` states these rules for a model checker.
"""

from dataclasses import replace
from math import inf
from typing import TYPE_CHECKING

from shardkv.errors import ReplyError
from shardkv.resp.replies import OK, Reply

from ..bus.messages import OfferOutcome, WithdrawOffer
from ..bus.pings import ping_unless_asked
from ..leases.confirmation import is_confirmed
from ..orders import DoubtSlots, GiveSlots, OfferSlots, WithdrawSlots
from ..peers import Peer
from ..phases import Phase
from ..retries import next_attempt
from ..topology.nodes import FAILING, PFAIL, NodeId, pack_bitmap
from .fencing import state_of_successors
from .losses import drop_slots, follow_if_emptied
from .offers import Offer, Stage
from .slot_claims import announce
from .state import Doubt

if TYPE_CHECKING:
    from ..core import Core


def stage_of(core: Core, offer: Offer) -> Stage:
    """Return how far an offer of this node has come."""
    if offer not in core.view.offers or not offer.slots & core.view.me.slots:
        return Stage.OVER
    if offer in core.doubts.by_offer:
        return Stage.IN_DOUBT
    known = state_of_successors(core)
    is_ready = known is not None and offer in known.offers and core.standing.phase is Phase.SERVING
    return Stage.READY if is_ready else Stage.RECORDING


# Orders of the migration's task ---------------------------------------------------------------------------------------


def offer_slots(core: Core, order: OfferSlots) -> Reply:
    """Record an offer. Raises ``ReplyError``, with TRYAGAIN if the slots cannot be offered yet."""
    view, offer = core.view, order.offer
    if offer.target not in core.peers:
        raise ReplyError(f"ERR Unknown node {offer.target}")
    if offer.slots & (~view.me.slots | view.offered_slots):
        raise ReplyError("ERR The slots are no longer this node's")
    if _has_lost_target(core, offer):
        raise ReplyError("TRYAGAIN The target does not answer on the cluster bus, or has been replaced")
    for previous, slots in view.taken.items():
        if slots & offer.slots:
            _ping(core, view.successor_of(view.nodes[previous]).id)
            raise ReplyError(f"TRYAGAIN The slots' previous owner {previous} has not confirmed that they have moved")
    core.set_view(view.but(offers=(*view.offers, offer)))
    return OK


def doubt_slots(core: Core, order: DoubtSlots) -> Reply:
    """Stop serving the slots, so that the target may be asked to take them. Raises ``ReplyError``."""
    if stage_of(core, order.offer) is not Stage.READY:
        raise ReplyError("ERR The offer was withdrawn, or this node no longer serves the slots")
    timeout = core.now + core.settings.handover_timeout
    core.doubts.by_offer[order.offer] = Doubt(overdue_at=timeout, withdraw_at=timeout)
    return OK


def give_slots(core: Core, order: GiveSlots) -> Reply:
    """The target has replied that it has taken the slots."""
    if stage_of(core, order.offer) is Stage.IN_DOUBT:
        _give(core, order.offer)
    return OK


def withdraw_slots(core: Core, order: WithdrawSlots) -> Reply:
    """The migration has failed or was cancelled."""
    _withdraw(core, order.offer)
    return OK


def keep_slot(core: Core, slot: int) -> None:
    """Withdraw the offer of a slot, for CLUSTER SETSLOT STABLE. Raises ``ReplyError`` if the slot is in doubt."""
    for offer in core.view.offers:
        if offer.slots >> slot & 1:
            if stage_of(core, offer) is Stage.IN_DOUBT:
                raise ReplyError(
                    f"ERR Node {offer.target} may have taken slot {slot}, and its shard does not answer. Bring that "
                    "shard back. If it is lost, CLUSTER FORGET its nodes, which can lose writes"
                )
            _withdraw(core, offer)


# The outcome ----------------------------------------------------------------------------------------------------------


def inherit_offers(core: Core, offers: tuple[Offer, ...]) -> None:
    """Take over the offers of a former process, which may have asked for any of them to be taken."""
    core.set_view(core.view.but(offers=offers))
    core.doubts.by_offer = {offer: Doubt(core.now + core.settings.handover_timeout, core.now) for offer in offers}
    tend_offers(core)


def tend_offers(core: Core) -> None:
    """Withdraw the offers whose targets have failed, and ask for unknown outcomes."""
    for offer in core.view.offers:
        _check_offer(core, offer)
    view, doubts, may_ask = core.view, core.doubts, is_confirmed(core)
    doubts.by_offer = {offer: doubt for offer, doubt in doubts.by_offer.items() if offer in view.offers}
    doubted, overdue, doubts.due = 0, 0, inf
    for offer, doubt in doubts.by_offer.items():
        if may_ask and core.now >= max(doubt.withdraw_at, doubt.ask_again_at):
            doubt.ask_again_at = next_attempt(core, doubt.withdraw_at)
            _ask_for_outcome(core, offer)
        doubted |= offer.slots & view.me.slots
        doubts.due = min(doubts.due, max(doubt.withdraw_at, doubt.ask_again_at) if may_ask else inf)
        if core.now >= doubt.overdue_at:
            overdue |= offer.slots & view.me.slots
        else:
            doubts.due = min(doubts.due, doubt.overdue_at)
    if (doubted, overdue) != (view.doubted, view.overdue):
        core.set_view(view.but(doubted=doubted, overdue=overdue))


def _check_offer(core: Core, offer: Offer) -> None:
    view, taker = core.view, core.view.taker_of(offer)
    if taker is None or taker.id == view.myself:
        if is_confirmed(core):
            _resume(core, offer, "whose shard has left the cluster")
    elif not offer.slots & view.me.slots:
        core.set_view(view.without_offer(offer))
    elif _has_lost_target(core, offer):
        if offer in core.doubts.by_offer:
            _withdraw(core, offer)
        else:
            _resume(core, offer, "which does not answer on the cluster bus, or has been replaced")
    doubt = core.doubts.by_offer.get(offer)
    if doubt is not None and taker is not None and doubt.asked != taker.id:
        doubt.asked, doubt.withdraw_at, doubt.ask_again_at = taker.id, max(doubt.withdraw_at, core.now), 0.0


def _has_lost_target(core: Core, offer: Offer) -> bool:
    taker = core.view.taker_of(offer)
    return taker is None or taker.id != offer.target or bool(taker.flags & FAILING)


def _withdraw(core: Core, offer: Offer) -> None:
    if (doubt := core.doubts.by_offer.get(offer)) is not None:
        doubt.withdraw_at = min(doubt.withdraw_at, core.now)
    elif offer in core.view.offers:
        core.set_view(core.view.without_offer(offer))


def _ask_for_outcome(core: Core, offer: Offer) -> None:
    taker, slots = core.doubts.by_offer[offer].asked, offer.slots & core.view.me.slots
    request = WithdrawOffer(core.header, offer.number, pack_bitmap(slots))
    core.send_to(taker, request)
    if core.view.nodes[taker].flags & PFAIL:  # Perhaps only these two nodes cannot reach each other.
        for voter in core.view.reachable_voters():
            core.send_to(voter, replace(request, between=(core.view.myself, taker)))


def _ping(core: Core, node: NodeId) -> None:
    if (peer := core.peers.get(node)) is not None:
        ping_unless_asked(core, peer)


def receive_outcome(core: Core, sender: Peer, outcome: OfferOutcome) -> None:
    """End a doubt with the answer to ``WithdrawOffer``."""
    for offer in core.doubts.by_offer:
        is_taker = core.view.taker_of(offer) is core.view.nodes[sender.id]
        if offer.number == outcome.number and is_taker and stage_of(core, offer) is Stage.IN_DOUBT:
            if outcome.taken:
                _give(core, offer)
            else:
                _resume(core, offer, "which has not taken them")


def _give(core: Core, offer: Offer) -> None:
    taker, slots = core.view.taker_of(offer), offer.slots & core.view.me.slots
    if taker is not None and taker.is_primary:
        core.set_view(core.view.assign(taker.id, slots))
        drop_slots(core, slots)
        follow_if_emptied(core, taker.id)
        announce(core)


def _resume(core: Core, offer: Offer, reason: str) -> None:
    core.log("warning", f"Keeping {offer.slots.bit_count()} slot(s) that were offered to {offer.target}, {reason}.")
    core.set_view(core.view.without_offer(offer))
