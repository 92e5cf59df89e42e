/* The handover of one slot between two shards (shardkv/cluster/migration/handover.py), under quorum durability.

   The model relies on what quorum.pml shows: a shard has one leader at a time, and its successor has everything that
   was acknowledged. A message about an offer stays in the network for good, so it can arrive late, twice or never. Of
   each shard's headers, the present one and any one earlier header can arrive. There is no clock, so a source may give
   up at any step. A node sends nothing until its nodes.conf is on disk, so writing that file is no step of its own.

   A replaced primary lives on with its old slots, marks, epochs and keys, and is heard again at any moment. Its
   successor is elected with only the epochs that were replicated. The rules for that are in shardkv/cluster/topology/leaders.py.
   This multiplies the states, so it applies only to the shards whose bits are set in RETURNS.

   The model leaves out rules 2 and 4 of the handover, which concern waiting, and third shards. It takes a successor to
   know as much as its primary did of the other shard's elections.

   -DWITHOUT=n removes rule n of the handover, and -DWITHOUT_LEADERS=n that of leaders.py. `make model` sets the bounds. */

#define RULE(n) (WITHOUT != n)
#define LEADERS_RULE(n) (WITHOUT_LEADERS != n)
#define BIT(n)  (1 << (n))

/* What a primary writes into its replication stream. */
typedef Slots {
  bool owns, taking;
  bool unreleased;                     /* the previous owner may still claim the slot */
  byte offer;                          /* the number of its open offer, or 0 */
  byte epoch, current;                 /* the config epoch and the current epoch */
  byte keys                            /* the last write that its keys have, or 0 without keys */
}
Slots primary[2], replica[2], replaced[2], nothing;
byte elections_known[2];               /* of the other shard */

/* What a primary has only in memory. */
mtype = { PAUSED, CONFIRMED, IN_DOUBT }
mtype stage[2];
byte asking[2];                        /* the number that its migration has got from the target */
byte accepted[2];                      /* the offer that it may take */
byte untaken[2];                       /* the offers that it has numbered and not taken, as bits */

/* The network. The first four are sets of offers, by receiver. */
byte take[2], withdraw[2], taken[2], refused[2];
byte take_epoch[OFFERS + 1];
typedef Header { bool sent, claims, certain, settled; byte elections, config_epoch, current_epoch }
Header late[2];

byte latest = 1, offers, failovers[2], restarts[2];

#define t          (1 - s)
#define P          primary[s]
#define OLD        replaced[s]
#define MAX(a, b)  ((a) > (b) -> (a) : (b))
#define SERVES(x)  (primary[x].owns && stage[x] != IN_DOUBT)
#define SAME(x, f) (primary[x].f == replica[x].f)
#define SETTLED(x) (SAME(x, owns) && SAME(x, taking) && SAME(x, offer) && SAME(x, unreleased))
#define IS_ABOUT(n, open) ((open) && ((open) == (n) || !RULE(1)))

inline assign(to, from) {
  to.owns = from.owns; to.taking = from.taking; to.unreleased = from.unreleased; to.offer = from.offer;
  to.keys = from.keys;
  if :: RETURNS & BIT(s) -> to.epoch = from.epoch; to.current = from.current :: else fi
}
inline bump() { P.current++; P.epoch = P.current }
inline end_offer() { P.offer = 0; stage[s] = 0 }
inline give() { P.owns = 0; P.keys = 0; end_offer() }
inline claim() { P.taking = 0; P.owns = 1; P.unreleased = 1 }
inline new_process() { stage[s] = (P.offer -> IN_DOUBT : 0); asking[s] = 0; accepted[s] = 0; untaken[s] = 0 }

/* slot_claims.py */
inline read_header(their_elections, claims_slot, is_certain, is_settled, their_epoch, their_current) {
  P.current = MAX(P.current, their_current);
  elections_known[s] = MAX(elections_known[s], their_elections);
  if
  :: claims_slot && P.unreleased && their_epoch >= P.epoch -> bump()
  :: claims_slot && is_certain && P.owns && !P.unreleased && their_epoch > P.epoch -> assert(P.offer); give()
  :: !claims_slot && P.unreleased && is_settled && their_current >= P.epoch ->
     P.unreleased = 0;
     if :: their_epoch > P.epoch -> bump() :: else fi
  :: else
  fi
}

/* The messages about offer n that arrive at shard s. */
proctype receive(byte s, n) {
end:
  do
  :: d_step { take[s] & BIT(n) && IS_ABOUT(n, accepted[s]) ->
       untaken[s] = untaken[s] & ~BIT(accepted[s]); accepted[s] = 0; P.taking = 1;
       P.current = MAX(P.current, take_epoch[n]) }
  :: d_step { withdraw[s] & untaken[s] & BIT(n) ->
       accepted[s] = (accepted[s] == n -> 0 : accepted[s]); refused[t] = refused[t] | BIT(n) }
  :: d_step { withdraw[s] & ~untaken[s] & BIT(n) && SETTLED(s) && !P.taking && !P.owns ->
       refused[t] = refused[t] | BIT(n) }
  :: d_step { (take[s] | withdraw[s]) & ~untaken[s] & BIT(n) && P.owns -> taken[t] = taken[t] | BIT(n) }
  :: d_step { taken[s] & BIT(n) && stage[s] == IN_DOUBT && IS_ABOUT(n, P.offer) -> give() }
  :: d_step { refused[s] & BIT(n) && stage[s] == IN_DOUBT && IS_ABOUT(n, P.offer) -> end_offer() }
  od
}

proctype shard(byte s) {
end:
  do
  /* The replica catches up. A client's write is acknowledged only together with that. */
  :: d_step { assign(replica[s], P) }
  :: d_step { P.owns && !stage[s] && latest <= WRITES -> latest++; P.keys++; assign(replica[s], P) }

  /* As the source, it gets a number, offers the slot, pauses, sends the keys, and asks the target to take the slot. */
  :: d_step { P.owns && !P.offer && offers < OFFERS && !primary[t].owns && !primary[t].taking ->
       elections_known[t] = failovers[s]; /* The target accepts only the owner in its own view. */
       offers++; asking[s] = offers; accepted[t] = offers; untaken[t] = untaken[t] | BIT(offers); primary[t].keys = 0 }
  :: d_step { asking[s] && P.owns && (!P.unreleased || !RULE(5)) -> P.offer = asking[s]; asking[s] = 0; P.unreleased = 0 }
  :: d_step { P.offer && !stage[s] && SAME(s, offer) && accepted[t] == P.offer ->
       stage[s] = PAUSED; primary[t].keys = P.keys }
  :: d_step { stage[s] == PAUSED && SAME(t, keys) && accepted[t] == P.offer -> stage[s] = CONFIRMED }
  :: d_step { stage[s] == CONFIRMED -> stage[s] = IN_DOUBT; take[t] = take[t] | BIT(P.offer); take_epoch[P.offer] = P.current }

  /* The migration is cancelled, or times out. */
  :: d_step { P.offer && (stage[s] != IN_DOUBT || !RULE(3)) -> end_offer() }
  :: d_step { stage[s] == IN_DOUBT -> withdraw[t] = withdraw[t] | BIT(P.offer) }

  /* As the target, it claims the slot, or deletes the keys of an import that has failed. */
  :: d_step { P.taking && SETTLED(s) -> claim(); bump() }
  :: d_step { !P.owns && !P.taking -> accepted[s] = 0; P.keys = 0 }

  /* Headers arrive, and one is delayed. */
  :: d_step { read_header(failovers[t], primary[t].owns, !primary[t].offer, SETTLED(t), primary[t].epoch, primary[t].current) }
  :: d_step { late[t].sent && (late[t].elections >= elections_known[s] || !LEADERS_RULE(2)) ->
       read_header(late[t].elections, late[t].claims, late[t].certain, late[t].settled,
                   late[t].config_epoch, late[t].current_epoch) }
  :: d_step { LATE_HEADERS > late[0].sent + late[1].sent ->
       late[s].sent = 1; late[s].claims = P.owns; late[s].certain = !P.offer; late[s].settled = SETTLED(s);
       late[s].elections = failovers[s];
       late[s].config_epoch = P.epoch; late[s].current_epoch = P.current }

  /* The replica is elected, in an epoch above that of any request which its primary has replicated. It takes
     its slots from the replication stream, whatever headers it has read (succession.py). */
  :: d_step { failovers[s] < FAILOVERS ->
       if :: RETURNS & BIT(s) -> assign(OLD, P); OLD.offer = 0; OLD.taking = 0 :: else fi;
       failovers[s]++; assign(P, replica[s]); new_process(); bump();
       if :: P.taking -> claim() :: else fi }
  :: d_step { restarts[s] < RESTARTS -> restarts[s]++; P.taking = 0; new_process() }

  /* A replaced primary is never confirmed. So it raises no epoch for its old mark, and its claim is uncertain. */
  :: d_step { OLD.unreleased && primary[t].epoch > OLD.epoch && !LEADERS_RULE(2) ->
       OLD.unreleased = 0; OLD.current = MAX(OLD.current, primary[t].current) + 1; OLD.epoch = OLD.current }
  :: d_step { replaced[t].epoch && (elections_known[s] < failovers[t] || !LEADERS_RULE(2)) ->
       read_header(0, replaced[t].owns, !LEADERS_RULE(2), false, replaced[t].epoch, replaced[t].current) }

  /* It meets its successor, and the loser gets a full sync. */
  :: d_step { OLD.epoch ->
       if
       :: OLD.owns && OLD.epoch > P.epoch && !LEADERS_RULE(1) -> assign(P, OLD); assign(replica[s], P); new_process()
       :: else -> P.current = MAX(P.current, OLD.current)
       fi;
       assign(OLD, nothing) }

  :: d_step {
       assert(!(SERVES(0) && SERVES(1)));                                  /* at most one node serves the slot */
       assert(!SERVES(s) || P.keys == latest);                       /* it has every acknowledged write */
       assert(P.owns || primary[t].owns);                                  /* the slot has an owner */
       assert(P.keys == latest || primary[t].keys == latest) } /* the last copy is never deleted */
  od
}

init {
  byte s, n;
  atomic {
    P.owns = 1; P.keys = 1; bump(); assign(replica[s], P);
    for (s : 0 .. 1) {
      run shard(s);
      for (n : 1 .. OFFERS) { run receive(s, n) }
    }
  }
}
