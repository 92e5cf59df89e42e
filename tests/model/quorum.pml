/* The five rules of quorum durability (shardkv/cluster/quorum/durability.py), for one shard on three nodes.

   The model allows more than the nodes do. Any node may win an election at any time, and a leader may choose any set.
   A request stays in the network for good, so it can arrive late, twice or never. There is no clock: a lease ends in
   two steps, first for the leader and then for the node that has promised it.

   The model leaves out TAKEOVER, and a leader that only admits a better copy (`_sponsored` in leading.py). All three
   nodes are acceptors here; acceptors.pml lets them change.
   -DDISKS=1 lets data outlast a restart, as with appendfsync always, and adds the comparison of disks. That the
   best disk wins counts as rule 6 here.
   -DRESET says what else a node loses with its data: 0 nothing, as in a restart or a soft reset; 1 its records and its
   ID, as with a new disk or a hard reset; 2 only its records, which membership/identity.py prevents.
   -DFIRST_SET has a bit for each copy of the first set. A small one needs fewer restarts until disks are compared.
   -DWITHOUT=n removes rule n. `make model` sets the bounds, which are one write and up to three terms. */

#define RULE(n)      (WITHOUT != n)
#define BIT(n)       (1 << (n))
#define MOST(nodes)  ((nodes) & ((nodes) - 1))
#define HAS(all, some) (((all) & (some)) == (some))

/* A copy's data are a set of bits: one for each client's write, and one for the slot state that begins each term. */
#define CLIENT_WRITES (BIT(WRITES) - 1)
byte data[3 + NEW_COPIES];
byte copy[3] = { 0, 1, 2 };            /* the present copy of each node */
hidden byte earlier;
byte holder[3 + NEW_COPIES] = { 0, 1, 2 };   /* the node of each copy */
byte copies = 3, writes, changes;      /* how many of each there have been */
byte revealed;                         /* the writes that any reply has shown */

/* What a node knows of the shard. A version is a term together with the number of a change. A node sends nothing until
   a new ballot is on its disk, so that is one step. It goes on while it writes a set, so that is a step of its own. */
#define VERSION(t) (8 * t + term[t].number)
typedef Record { byte ballot, version = 1, set = FIRST_SET }
Record memory[3], disk[3];
byte promised[3];                      /* 1 + the term whose leader has the node's lease, or 0 */

mtype = { ASKING, LEADING, OVER }
typedef Term {
  mtype phase;
  byte node, candidate;                /* its leader, and that node's copy */
  byte compared;                       /* the set whose disks the candidate has beaten, or 0 if it is a member */
  byte number, proposed;               /* the last change of the set; 0 is the request to lead */
  byte agreed;                         /* the nodes that have confirmed that */
  bool recorded;                       /* a majority has confirmed one of its sets */
  byte awaited;                        /* the copies that replies wait for */
  byte released;                       /* the writes that it or an earlier leader may have revealed */
  byte leases                          /* the other nodes whose promise has not ended on the leader's clock */
}
Term term[TERMS];
#define T term[t]
#define SERVES(t) (term[t].phase == LEADING && term[t].recorded && term[t].leases)

/* One reply at a time is held. */
typedef Reply {
  bool held, covered;                  /* covered: its leader has had a lease since the request arrived */
  byte from, shows, due                /* its term, its writes, and the writes revealed before its request */
}
Reply reply;
hidden byte k, lacking, backers, serving;

inline assign(to, source) { to.ballot = source.ballot; to.version = source.version; to.set = source.set }
inline forget_reply() { reply.held = 0; reply.covered = 0; reply.from = 0; reply.shows = 0; reply.due = 0 }

inline resign(i) {
  for (k : 0 .. TERMS - 1) {
    if
    :: term[k].phase && term[k].node == i ->
       term[k].phase = OVER; term[k].agreed = 0; term[k].recorded = 0;
       term[k].awaited = 0; term[k].released = 0; term[k].leases = 0;
       if :: reply.from == k -> forget_reply() :: else fi
    :: else
    fi
  }
}

inline replace_copy(i, source) {
  earlier = data[source];
  if :: RULE(4) -> copy[i] = copies :: else fi;
  copies++; holder[copy[i]] = i; data[copy[i]] = (DISKS -> earlier : 0)
}

/* The members of node i's set that have not restarted, or whose nodes have a later position than its own. The bits of
   later terms are the higher ones, so positions compare like numbers. */
inline find_rivals(i) {
  lacking = 0;
  for (k : 0 .. 2 + NEW_COPIES) {
    lacking = lacking | (copy[holder[k]] == k || (RULE(6) && data[copy[holder[k]]] > data[copy[i]]) -> BIT(k) : 0)
  }
  lacking = lacking & memory[i].set
}

inline find_lacking(wanted) {
  lacking = 0;
  for (k : 0 .. 2 + NEW_COPIES) { lacking = lacking | (HAS(data[k], wanted) -> 0 : BIT(k)) }
}

/* Rule 2: a copy is proposed only if replies wait for it already, and it has what they have revealed. */
inline propose(members, unchecked) {
  find_lacking(T.released);
  if
  :: !((members) & ~(unchecked) & lacking) ->
     changes = changes + (T.number > 0); T.number++; T.proposed = members; T.agreed = 0;
     T.awaited = T.proposed | (RULE(2) -> T.awaited : 0);
     memory[T.node].version = VERSION(t); memory[T.node].set = T.proposed
  :: else
  fi
}

#define IS_FREE(i)   (!RULE(5) || !promised[i] || term[promised[i] - 1].node == T.node)
#define MAY_LEAD(i, c) (!RULE(3) || (memory[i].set & BIT(c)))
#define ACCEPTS(i)   (MAY_LEAD(i, T.candidate) || (T.compared && memory[i].set == T.compared))
#define MAY_SYNC(i)  (!DISKS || data[copy[i]] < BIT(WRITES + t + 1))   /* no snapshot of an earlier term */
#define IS_LEADER(i) (memory[i].ballot < TERMS && term[memory[i].ballot].node == i && term[memory[i].ballot].phase != OVER)

/* Node i writes its record, and confirms the request that it has noted. The leader acts on a majority at once, because
   a late confirmation would only let it do less. */
inline write_and_confirm(i) {
  assign(disk[i], memory[i]);
  if
  :: T.phase == ASKING -> T.agreed = T.agreed | BIT(i)
  :: T.phase == LEADING && disk[i].version == VERSION(t) ->
     T.agreed = T.agreed | BIT(i);
     if :: MOST(T.agreed) -> T.recorded = 1; T.awaited = T.proposed; T.agreed = 7 :: else fi
  :: else
  fi
}

/* The steps that node i can take in the matter of term t. */
proctype step(byte i, t) {
end:
  do
  /* It is elected, and asks to lead. Other nodes accept that (rules 3 and 5). Until term 1, nodes 1 and 2 are alike. */
  :: d_step { !T.phase && term[t - 1].phase && (t > 1 || i < 2) && MAY_LEAD(i, copy[i]) ->
       resign(i); T.phase = ASKING; T.node = i; T.candidate = copy[i]; memory[i].ballot = t; write_and_confirm(i) }
  :: d_step { DISKS && !T.phase && term[t - 1].phase && !MAY_LEAD(i, copy[i]) ->
       find_rivals(i);
       if
       :: !lacking ->
          resign(i); T.phase = ASKING; T.node = i; T.candidate = copy[i]; T.compared = memory[i].set;
          memory[i].ballot = t; write_and_confirm(i)
       :: else
       fi }
  :: d_step { T.phase && memory[i].ballot < t && ACCEPTS(i) && IS_FREE(i) ->
       resign(i); memory[i].ballot = t; write_and_confirm(i) }
  /* It takes note of the proposed set, and later writes it to its disk. */
  :: d_step { T.number && T.node != i && memory[i].ballot <= t && memory[i].version < VERSION(t) && IS_FREE(i) ->
       resign(i); memory[i].ballot = t; memory[i].version = VERSION(t); memory[i].set = T.proposed }
  :: d_step { memory[i].ballot == t && memory[i].version != disk[i].version -> write_and_confirm(i) }
  /* It renews the lease while any set of the term is on its disk. The lease ends, and later the promise. */
  :: d_step { T.recorded && T.node != i && memory[i].ballot == t && disk[i].version / 8 == t && IS_FREE(i) ->
       promised[i] = t + 1; T.leases = T.leases | BIT(i);
       reply.covered = reply.covered || (reply.held && reply.from == t) }
  :: d_step { T.leases & BIT(i) -> T.leases = T.leases & ~BIT(i) }
  :: d_step { promised[i] == t + 1 && !(T.leases & BIT(i)) -> promised[i] = 0 }
  /* It follows the leader. If it has a write that the leader lacks, it needs a full sync (rule 4). */
  :: d_step { T.phase == LEADING && !IS_LEADER(i) && HAS(data[T.candidate], data[copy[i]]) ->
       data[copy[i]] = data[T.candidate] }
  :: d_step { T.phase == LEADING && !IS_LEADER(i) && !HAS(data[T.candidate], data[copy[i]]) &&
              copies < 3 + NEW_COPIES && MAY_SYNC(i) -> replace_copy(i, T.candidate) }
  /* The leader puts it into its first set, adds it later, or removes it. */
  :: d_step { T.phase == LEADING && !T.number -> propose(BIT(T.candidate) | BIT(copy[i]), 0) }
  :: d_step { T.phase == LEADING && T.number && T.node != i && changes < CHANGES ->
       propose(T.proposed ^ BIT(copy[i]), T.proposed) }
  od
}

/* The last term before t whose slot state its leader has. There are at most three terms. */
#define LAST_FOLLOWED (t == 2 && data[T.candidate] & BIT(WRITES + 1) -> 1 : 0)

/* The steps of the leader of term t. */
proctype leader(byte t) {
end:
  do
  :: d_step { T.phase == ASKING && MOST(T.agreed) && IS_FREE(T.node) ->
       T.phase = LEADING; T.agreed = 0; T.released = data[T.candidate] & CLIENT_WRITES;
       data[T.candidate] = data[T.candidate] | BIT(WRITES + t) }
  /* It keeps its predecessor in its first set without hearing from it, if it has its data from that leader. */
  :: d_step { T.phase == LEADING && !T.number && memory[T.node].version / 8 == LAST_FOLLOWED ->
       propose(BIT(T.candidate) | BIT(term[LAST_FOLLOWED].candidate), BIT(term[LAST_FOLLOWED].candidate)) }

  /* It runs requests with or without a lease, and holds the reply. */
  :: d_step { T.recorded && writes < WRITES -> data[T.candidate] = data[T.candidate] | BIT(writes); writes++ }
  :: d_step { T.recorded && !reply.held ->
       reply.held = 1; reply.from = t; reply.covered = SERVES(t);
       reply.shows = data[T.candidate] & CLIENT_WRITES; reply.due = revealed }
  /* It sends the reply, however late (rules 1 and 5). */
  :: d_step { reply.held && reply.from == t && (reply.covered || !RULE(5)) ->
       find_lacking(reply.shows);
       if
       :: !RULE(1) || !(T.awaited & lacking) ->
          assert(HAS(reply.shows, reply.due));                            /* no read is stale */
          revealed = revealed | reply.shows; T.released = T.released | reply.shows; forget_reply()
       :: else
       fi }
  od
}

/* Under a new ID a node has no vote, as if it had promised a ballot above all others. Under its old ID it would accept
   any copy as the leader. */
inline lose_records(i) {
  memory[i].ballot = (RESET == 1 -> TERMS : 0); memory[i].set = (RESET == 1 -> 0 : 255); memory[i].version = 0;
  assign(disk[i], memory[i]); promised[i] = 0
}

/* A host restarts or is reset, and so loses its data unless DISKS is set. Its other step checks the guarantees. */
proctype host(byte i) {
end:
  do
  :: d_step { copies < 3 + NEW_COPIES -> resign(i); assign(memory[i], disk[i]); replace_copy(i, copy[i]);
       if :: RESET -> lose_records(i) :: else fi }
  :: d_step {
       backers = 0; serving = 0;
       for (k : 0 .. 2) { backers = backers | (MAY_LEAD(k, copy[i]) -> BIT(k) : 0) }
       assert(!MOST(backers) || HAS(data[copy[i]], revealed));           /* an electable copy has every revealed write */
       for (k : 0 .. TERMS - 1) { serving = serving + (SERVES(k) -> 1 : 0) }
       assert(serving <= 1) }                                             /* one node serves at a time */
  od
}

/* At first node 0 leads, and the copies of FIRST_SET are in sync. */
init {
  byte i, t;
  atomic {
    T.phase = LEADING; T.number = 1; T.proposed = FIRST_SET; T.agreed = 7; T.recorded = 1; T.awaited = FIRST_SET;
    for (i : 0 .. 2) { run host(i) }
    for (t : 0 .. TERMS - 1) {
      run leader(t);
      for (i : 0 .. 2) { run step(i, t) }
    }
  }
}
