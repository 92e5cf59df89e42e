"""Runs parsed requests without the gates, for a plain session on a calm node, where no gate could refuse one."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..cluster.proxy.plans import OF_ALL_SHARDS
from ..resp.encoder import respond
from ..resp.replies import NO_REPLY

if TYPE_CHECKING:
    from ..state.session import Session
    from .engine import Engine


def run_ungated(engine: Engine, session: Session, requests: list[list[bytes]], at: int) -> int:
    """Run requests from index ``at`` while the session stays plain and the node calm. Returns the next index."""
    out, observer = session.out, engine.observer
    while at < len(requests) and session.plain and engine.calm:
        words = requests[at]
        at += 1
        command = engine.commands.get(words[0])
        if (
            command is not None
            and command.fewest <= len(words) <= command.most
            and (
                not engine.routing
                or not (command.keys or command.name in OF_ALL_SHARDS)
                or engine.routes.refusal(session, command, words) is None
            )
        ):
            reply = engine.call(session, command, words)
            if reply is not NO_REPLY:
                before = len(out)
                respond(out, reply, session.resp3)
                size = len(out[-1]) if len(out) == before + 1 else sum(map(len, out[before:]))
                if size >= observer.large_reply:
                    observer.answered(session, words, reply, size)
            if engine.messages.held is not None:
                engine.messages.replied()
        elif (
            engine.proxy is not None
            and engine.proxy.on
            and (after := engine.proxy.take_run(session, requests, at - 1)) >= at
        ):
            at = after
        else:
            engine.perform(session, words)
    return at
