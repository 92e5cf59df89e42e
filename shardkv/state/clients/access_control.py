"""Authentication, permission checks, the ACL log, and the effect of changed users on their clients.

Requests of an unrestricted user skip all of this (see ``Session.restricted``). The fast path admits most requests of
other users by ``rights.patterns_for``; every refusal is decided here.
"""

from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

from ...acl import node_login
from ...acl.catalog import Catalog
from ...acl.log import RefusalLog
from ...acl.selector import Reason
from ...acl.user import User
from ...acl.users import DEFAULT, Users
from ...declaration.rights import channels_of, keys_of, refusal_text
from ...declaration.spec import Command
from ...errors import ReplyError
from ...pubsub.channels import ChannelKind, own_names
from ...utf8 import to_bytes
from ..batch_time import BatchTime
from ..call import Call
from .client_info import client_line
from .sessions import Sessions

if TYPE_CHECKING:
    from ...config import Config
    from ..session import Session

#: EXEC's error for a command that was permitted when it was queued.
_NO_LONGER: Final = (
    "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. "
    "This command is no longer allowed for the following reason: "
)
_WHY: Final = {
    Reason.COMMAND: "no permission to execute the command or subcommand",
    Reason.KEY: "no permission to touch the specified keys",
    Reason.CHANNEL: "no permission to access one of the channels used as arguments to the command",
}


class Access:
    """The users and the ACL log of one engine."""

    def __init__(self, config: Config, call: Call, time: BatchTime, sessions: Sessions, users: Users) -> None:
        """Adds the users of the ``user`` directives. Raises RuleFault for an invalid one."""
        self._config = config
        self._call = call
        self._time = time
        self._sessions = sessions
        self.users = users
        declared: dict[bytes, User] = {}
        roles = users.new_roles()
        for line in config.role:
            roles.declare(*map(to_bytes, line))
        for line in config.user:
            self.users.declare(line, declared, roles)
        for user in declared.values():
            self.users.settle(user)
        self.keep_given_password()
        self.log = RefusalLog()
        self.denied = dict.fromkeys((Reason.AUTH, Reason.COMMAND, Reason.KEY, Reason.CHANNEL, Reason.TLS_CERT), 0)

    def forget_counts(self) -> None:
        """CONFIG RESETSTAT."""
        self.denied = dict.fromkeys(self.denied, 0)

    # ---- authentication

    def greet(self, session: Session) -> None:
        """Reset a client to the default user, authenticated if that needs no password. A primary has no
        restrictions."""
        if session.is_primary:
            session.user, session.authenticated = None, True
            session.refresh()
            return
        session.user = self.users.default
        session.authenticated = self.users.default.is_passwordless
        session.refresh()

    def log_in(self, session: Session, name: bytes, password: bytes) -> bool:
        """Authenticate a client. Returns False, and logs it, for a wrong name or password."""
        user, config = self.users.authenticated(name, password), self._config
        secrets = (config.cluster_auth_secret, config.cluster_auth_secret_accepted) if config.cluster_enabled else ()
        if user is None and not node_login.is_node(name, password, secrets):
            self._note(session, Reason.AUTH, self._call.words[0], name)
            return False
        if session.subscribed and session.user is not None and session.user is not user:
            for kind in ChannelKind:
                for channel in own_names(session, kind):
                    session.subscribed_as.setdefault((kind, channel), session.user.name)
        session.user = user
        session.authenticated = True
        session.refresh()
        return True

    def log_in_by_certificate(self, session: Session, names: list[bytes]) -> None:
        """Authenticate a client as the first enabled user that its verified certificate names. If there is none, the
        client stays as it is and the ACL log gets an entry."""
        for user in map(self.users.get, names):
            if user is not None and user.enabled:
                session.user, session.authenticated = user, True
                session.refresh()
                return
        if names:
            self._note(session, Reason.TLS_CERT, b"", names[0])

    def is_authenticated(self, session: Session) -> bool:
        """Whether a client is authenticated, or the default user needs no password."""
        return session.authenticated or self.users.default.is_passwordless

    def user_of(self, login: tuple[bytes, bytes] | None) -> User | None:
        """The user of a caller without a session, such as a metrics scraper. ``login`` is a name and a password, or
        None for the default user. Denials are counted."""
        if login is None:
            return self.users.default if self.users.default.is_passwordless else None
        user = self.users.authenticated(*login)
        self.denied[Reason.AUTH] += user is None
        return user

    def admits(self, user: User, command: Command, words: list[bytes]) -> bool:
        """Whether such a caller may run a request. Denials are counted."""
        allowed = user.unrestricted or self.refusal(user, command, words) is None
        self.denied[Reason.COMMAND] += not allowed
        return allowed

    # ---- permissions

    def refusal(
        self, user: User, command: Command, words: list[bytes], *, link: bool = False
    ) -> tuple[Reason, int] | None:
        """Why a user may not run a request, with the index of the offending argument; or None. ``link``: the connection
        has introduced itself as those between nodes do."""
        if command.internal and not self._admits_internal(user, command, words, link):
            return Reason.COMMAND, 0
        return user.refuses(
            command.name,
            command.no_auth and not command.module,
            words,
            keys_of(command, words),
            channels_of(command, words),
        )

    def _admits_internal(self, user: User, command: Command, words: list[bytes], link: bool) -> bool:
        """Unless a rule names it, an internal command needs the permissions of the public ones that it stands for. One
        that begins with an underscore also needs a node's connection and a user that nodes log in as."""
        if user.unrestricted or user.is_granted_by_name(command.name):
            return True

        def may_run(name: str) -> bool:
            return name not in self.users.catalog.names or user.refuses(name, False, words) is None

        is_node = link and (user.name == (to_bytes(self._config.masteruser) or DEFAULT) or may_run("psync"))
        return (is_node or not command.name.startswith("_")) and all(map(may_run, command.stands_for(words)))

    def refuse(self, session: Session, command: Command, words: list[bytes], script: bool = False) -> ReplyError | None:
        """The NOPERM error for a request, or None. A denial is logged."""
        refused = self._refused(session, command, words, "lua" if script else "toplevel")
        if refused is None or session.user is None:
            return None
        text = refusal_text(session.user.name, command, words, *refused, verbose=False)
        return ReplyError(f"NOPERM ACL failure in script: {text}" if script else f"NOPERM {text}")

    def refuse_queued(self, session: Session, command: Command, words: list[bytes]) -> ReplyError | None:
        """``refuse`` for a queued command, since permissions may have changed before EXEC."""
        refused = self._refused(session, command, words, "multi")
        return None if refused is None else ReplyError(_NO_LONGER + _WHY[refused[0]])

    def _refused(
        self, session: Session, command: Command, words: list[bytes], context: str
    ) -> tuple[Reason, int] | None:
        user = session.user
        if user is None or user.unrestricted:
            return None
        refused = self.refusal(user, command, words, link=session.knows_cluster)
        if refused is not None:
            reason, at = refused
            blamed = command.name.encode() if reason is Reason.COMMAND else words[at]
            self._note(session, reason, blamed, user.name, context)
        return refused

    def reads_every_key(self, session: Session, command: Command, words: list[bytes]) -> bool:
        """Whether a request may read keys that it does not name."""
        user = session.user
        return user is None or user.reads_every_key_with(command.name, words, keys_of(command, words))

    def _note(self, session: Session, reason: Reason, blamed: bytes, user: bytes, context: str = "toplevel") -> None:
        self.denied[reason] += 1
        if context == "toplevel" and session.queue is not None:
            context = "multi"
        line = client_line(self._call, session)
        self.log.add(reason, context, blamed, user, line, self._time.now, self._config.acllog_max_len)

    # ---- changes of users

    def settle(self, planned: User) -> None:
        """Store a new or changed user, and close its subscribers that have lost a channel."""
        user = self.users.settle(planned)
        self._end_subscribers(session for session in self._connected() if session.user is user or session.subscribed_as)
        self._refresh()

    def remove(self, names: Iterable[bytes]) -> int:
        """Delete users, and close their clients and all who have subscribed as them. Returns how many were deleted."""
        removed = [user for user in map(self.users.remove, names) if user is not None]
        self._close_clients([session for session in self._connected() if session.user in removed])
        self._end_subscribers(session for session in self._connected() if session.subscribed_as)
        return len(removed)

    def replace(self, users: Iterable[User]) -> None:
        """Replace all users. Clients of deleted users and subscribers that have lost a channel are closed. Other
        clients continue as the new user of the same name."""
        self.users.replace(users)
        self.keep_given_password()
        for session in self._connected():
            if session.user is None:
                continue
            user = self.users.get(session.user.name)
            if user is None:
                self._close_clients([session])
            else:
                session.user = user
        self._end_subscribers(self._connected())
        self._refresh()

    def use_catalog(self, catalog: Catalog) -> None:
        """Modules were loaded or unloaded. Raises RuleFault, and then nothing is changed."""
        self.users.use_catalog(catalog)
        self._refresh()

    def set_default_password(self, password: bytes) -> None:
        """``requirepass`` was changed."""
        self.users.set_default_password(password)
        self._refresh()

    def keep_given_password(self) -> None:
        """No file makes ``requirepass`` void. One that gives the default user another password takes precedence."""
        if self._config.requirepass and self.users.default.needs_no_password:
            self.users.set_default_password(self._config.requirepass)

    def _end_subscribers(self, sessions: Iterable[Session]) -> None:
        for session in sessions:
            if session.subscribed and not self._keeps_subscriptions(session):
                self._sessions.kill(session)

    def _keeps_subscriptions(self, session: Session) -> bool:
        """Whether the user who has made each subscription still exists, and may still make it."""
        current = None if session.user is None else session.user.name
        for kind in ChannelKind:
            for name in own_names(session, kind):
                if (maker := session.subscribed_as.get((kind, name), current)) is None:
                    continue
                user = self.users.get(maker)
                channels, patterns = ([], [name]) if kind is ChannelKind.PATTERN else ([name], [])
                if user is None or not user.keeps_subscriptions(channels, patterns):
                    return False
        return True

    def _close_clients(self, sessions: Iterable[Session]) -> None:
        for session in sessions:
            session.user = self.users.default
            session.authenticated = False
            self._sessions.kill(session)

    def _connected(self) -> list[Session]:
        return list(self._sessions.values())

    def _refresh(self) -> None:
        for session in self._connected():
            session.refresh()
