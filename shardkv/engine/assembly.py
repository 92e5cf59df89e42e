"""Builds the parts of an engine in dependency order: each one is given only parts that were built before it.

The few notifications in the other direction are callbacks.
"""

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from ..commands.server.config import apply_config, count_databases
from ..config import Config
from ..declaration.table import CommandTable
from ..replication.history import History
from ..replication.primary import Primary
from ..state.batch_time import BatchTime
from ..state.clients.access_control import Access
from ..state.clients.clients import Clients
from ..state.clients.limits import ClientLimits
from ..state.clients.sessions import Sessions
from ..state.clients.transactions import Transactions
from ..state.command_lookup import Names
from ..state.context import Context
from ..state.dispatch import Commands
from ..state.keys.compaction import Compaction
from ..state.keys.databases import Databases
from ..state.keys.eviction import Evicting
from ..state.keys.expiration import Expiring
from ..state.keys.footprint import Footprint
from ..state.keys.key_sizes import KeySizes
from ..state.keys.keys import Keys
from ..state.keys.maxmemory import MemoryLimit
from ..state.modules.keyspace import Keyspace
from ..state.modules.services import Services
from ..state.modules.stepped_command import SteppedCommand
from ..state.observers.blocking import BlockedClients
from ..state.observers.interests import Interests
from ..state.observers.monitors import Monitors
from ..state.observers.observed_keys import ObservedKeys
from ..state.observers.observers import Observers
from ..state.observers.push_messages import Messages
from ..state.observers.watch import Watches
from ..state.readiness import Readiness
from ..state.replication.departure import Departure
from ..state.replication.downstream import Downstream
from ..state.replication.propagation import Propagation
from ..state.replication.replication import Replication
from ..state.replication.shutdown import Stopping
from ..state.scripting.calls import ScriptCalls
from ..state.scripting.checks import ScriptChecks
from ..state.scripting.scripts import Scripts
from ..state.scripting.store import ScriptStore
from ..state.scripting.timeouts import Overtime
from ..state.session import Session
from ..state.sharding.routing import Routes
from ..state.sharding.sharding import Sharding
from ..state.statistics.instruments import Instruments
from ..state.statistics.slot_counts import SlotCounts
from ..state.statistics.statistics import Statistics
from ..state.statistics.stats import Stats
from ..state.world import World
from .modules.registry import Modules
from .modules.tables import users_of

if TYPE_CHECKING:
    from random import Random


def assemble(
    config: Config, world: World, rng: Random, stopwatch: Callable[[], float], modules: Modules, *, sparse: bool
) -> Context:
    """A ``Context`` that holds all parts. ``sparse``: see ``Database``."""
    call = ctx = Context()
    ctx.config, ctx.world, ctx.rng, ctx.modules = config, world, rng, modules
    ctx.readiness = readiness = Readiness(config, world)
    ctx.time = time = BatchTime(world, call, readiness, stopwatch)
    ctx.sharding = sharding = Sharding(config, world, readiness, time)
    time.on_lease_over = sharding.lease_over

    # Data that several parts share.
    names = Names(modules.tables.commands, config.rename_command)
    stats, store = Stats(), ScriptStore()
    history, primary = History(rng.randbytes(20).hex()), Primary()
    sessions = Sessions(world, call)
    access = Access(config, call, time, sessions, users_of(config))
    databases = Databases(time, sharding, _database_count(config), sparse=sparse)
    propagation = Propagation(history, databases, names.look_up)
    interests = Interests(readiness, databases)
    messages = Messages(config, world, call, sessions, interests)

    instruments = Instruments(config, world, rng, call, readiness, time, names, stats)
    slot_counts = partial(SlotCounts, time, names, messages, history, primary)
    ctx.statistics = statistics = Statistics(config, readiness, stats, sharding, instruments, slot_counts)

    monitors = Monitors(call, readiness, time, messages)
    observed = ObservedKeys(interests)
    watches = Watches(observed)
    waiting = BlockedClients(
        world, call, readiness, time, sharding, propagation, observed, messages, statistics, access
    )
    ctx.observers = observers = Observers(interests, observed, messages, monitors, watches, waiting)

    routes = Routes(call, sharding, store, modules)
    ctx.commands = commands = Commands(
        config, call, readiness, time, names, stats, propagation, messages, monitors, instruments, waiting, routes
    )

    limits = ClientLimits(config, world, time, stats, sessions)
    transactions = Transactions(sharding, databases, instruments, limits, access, watches, commands)
    ctx.clients = clients = Clients(
        readiness, time, stats, sessions, sharding, databases, limits, access, observers, transactions, instruments
    )

    expiring = Expiring(config, call, readiness, time, databases, propagation, statistics, observers, sharding.locks)
    evicting = Evicting(config, rng, time, databases, propagation, statistics, observers, sharding.locks)
    footprint = Footprint(readiness, time, sessions, history, primary, databases, limits)
    memory = MemoryLimit(config, rng, readiness, time, databases, interests, evicting, footprint)
    keyspace = partial(Keyspace, config, world, time, sharding, databases, commands, expiring, memory)
    services = Services(world, readiness, time, databases, interests, keyspace)
    compaction = Compaction(config, readiness, time, databases, statistics)
    ctx.keys = keys = Keys(
        sessions, databases, observers, expiring, memory, services, KeySizes(databases, time), compaction
    )

    downstream = Downstream(
        config, world, rng, readiness, time, stats, sessions, history, primary, sharding, propagation, names
    )
    departure = Departure(stats, sessions, commands, sharding)
    stopping = Stopping(config, world, readiness, time, sessions, waiting, downstream, sharding, departure)
    ctx.replication = replication = Replication(
        config,
        world,
        readiness,
        time,
        stats,
        sessions,
        sharding,
        propagation,
        waiting,
        clients,
        keys,
        downstream,
        stopping,
    )

    checks = ScriptChecks(config, readiness, sharding, access, routes, replication)
    calls = ScriptCalls(config, call, time, stats, access, commands, checks)
    overtime = Overtime(config, world, call, readiness, time, propagation, waiting, observers.messages, calls)
    ctx.scripts = Scripts(
        config,
        world,
        call,
        readiness,
        time,
        stats,
        sharding,
        propagation,
        store,
        commands,
        databases,
        memory,
        checks,
        calls,
        overtime,
    )

    commands.check_memory = memory.check
    footprint.overheads += [ctx.scripts.memory, lambda: sum(services.memory().values())]
    footprint.overheads += [services.feed.memory, messages.tracking.memory, waiting.memory, access.users.memory]
    ctx.stepped = partial(
        SteppedCommand,
        call,
        readiness,
        time,
        sharding,
        propagation,
        waiting,
        commands,
        services,
        downstream,
        instruments,
    )
    modules.on_change = partial(_use_table, ctx)

    # Placeholders until the first request.
    ctx.db = databases.open(0)
    ctx.session = Session(id=0, db=ctx.db, created=0)
    ctx.command, ctx.words = names.table["ping"], []
    apply_config(ctx)
    return ctx


def _database_count(config: Config) -> int:
    count = count_databases(config, config.databases)
    if count == 1:
        config.assign(type(config).databases, 1)  # for CONFIG GET
    return count


def _use_table(ctx: Context, table: CommandTable) -> None:
    """A module is loaded or unloaded. Raises RuleFault, and then nothing has changed."""
    ctx.clients.access.use_catalog(table.catalog)
    ctx.commands.names.use(table)
    if ctx.readiness.fast_path is not None:
        ctx.readiness.fast_path.learn_commands()
