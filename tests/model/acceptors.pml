/* Why the acceptors of in-sync sets may change (shardkv/cluster/voters/acceptors.py), for one shard and three nodes.
   quorum.pml has the rules for acceptors that stay the same.

   The leader of term 0 renews its lease, and drops a replica from its set. That replica asks to lead in term 1. They
   must not both succeed, and once the replica leads, the first leader must never have a lease again. As in quorum.pml, a
   lease ends first for the leader and then for the node that has promised it.

   Meanwhile the voter list changes three times. Each digit of IDS is a set of voters, as bits, and each digit of KINDS
   says who the acceptors are then. One node makes these changes. competing_changes.pml has several.

   -DWITHOUT=n removes rule 1 or 2. KINDS that skip SWITCHING break rule 3.
   With -DFORCE=1, an operator may replace the voters without their consent. -DLEASES=1 checks the lease, and
   -DLEASES=0 the set. With -DFORGETS=1, CLUSTER RESET SOFT lets a voter keep its records, but not its voter list. */

#define RULE(n)        (WITHOUT != n)
#define BIT(n)         (1 << (n))
#define COUNT(set)     (((set) & 1) + ((set) >> 1 & 1) + ((set) >> 2))
#define MOST(set, all) (2 * COUNT((set) & (all)) > COUNT(all))
#define NODES          7

#define CHANGES   3
#define ALL_NODES 1
#define SWITCHING 2
#define VOTERS    3
byte voters[CHANGES + 1], kind[CHANGES + 1];
byte newest, list[3], leaders_list[2]; /* the latest version of the list, and the one that each node and leader knows */

#define DROPPED  1                     /* the set without the replica */
#define ACCEPTED 2                     /* the ballot of term 1 */
byte record[3];
byte agreed[2];                        /* by term, the nodes whose answers the leader counts */
bool decided[2];
byte promised, held;                   /* the nodes whose lease runs on their own clock, and on the leader's */
byte kept, kept_list;                  /* the lease that the leader still has from an earlier list */

byte read, gathered, written;          /* the nodes that have told their records, their sum, and who has stored that */

#define ENOUGH(set, v)  (MOST(set, voters[v]) && (kind[v] == VOTERS || MOST(set, NODES)))
#define COUNTS(set, t)  ENOUGH(set, leaders_list[t])
#define IS_COPIED(next) (kind[newest] == ALL_NODES || !RULE(2) || \
                         ((next == VOTERS -> ENOUGH(read, newest) : MOST(read, voters[newest])) && \
                          MOST(written, voters[newest])))

/* A request and its answer both carry the sender's list. */
inline exchange_lists(t) {
  if
  :: list[i] < leaders_list[t] -> list[i] = leaders_list[t]
  :: list[i] > leaders_list[t] ->
     if :: !t && COUNTS(held, 0) -> kept = held; kept_list = leaders_list[0] :: else fi;
     leaders_list[t] = list[i];
     if :: RULE(1) -> agreed[t] = 0; held = (t -> held : 0) :: else fi
  :: else
  fi
}

inline forget_kept() { kept = 0; kept_list = 0 }

inline count(t) { agreed[t] = agreed[t] | BIT(i); decided[t] = decided[t] || COUNTS(agreed[t], t) }

/* Most voters have recorded the list, and no lease rests on an earlier one (voters/changes.py). Either the leader has
   said so, or a node timeout has passed, in which the earlier grants of those voters have ended. */
#define MAY_CHANGE (MOST(read, voters[newest]) && !kept && (leaders_list[0] == newest || !(held & read)))

proctype node(byte i) {
end:
  do
  :: d_step { !(record[i] & ACCEPTED) && LEASES ->
       exchange_lists(0); promised = promised | BIT(i); held = held | BIT(i);
       if :: COUNTS(held, 0) -> forget_kept() :: else fi }
  :: d_step { held = held & ~BIT(i); kept = kept & ~BIT(i); if :: !ENOUGH(kept, kept_list) -> forget_kept() :: else fi }
  :: d_step { !((held | kept) & BIT(i)) -> promised = promised & ~BIT(i) }
  :: d_step { !(record[i] & ACCEPTED) && !LEASES ->
       exchange_lists(0); record[i] = record[i] | DROPPED; count(0) }
  :: d_step { !(record[i] & DROPPED) && !(promised & BIT(i)) ->
       exchange_lists(1); record[i] = record[i] | ACCEPTED; count(1) }
  :: d_step { list[i] = newest }
  :: d_step { FORGETS -> list[i] = 0 }

  /* It tells its record to the node that changes the list, and then stores the sum of all that were told. */
  :: d_step { newest < CHANGES && !written -> list[i] = newest; read = read | BIT(i); gathered = gathered | record[i] }
  :: d_step { MOST(read, voters[newest]) ->
       list[i] = newest; written = written | BIT(i); record[i] = record[i] | gathered }
  od
}

init {
  atomic {
    voters[0] = IDS / 1000; voters[1] = IDS / 100 % 10; voters[2] = IDS / 10 % 10; voters[3] = IDS % 10;
    kind[0] = KINDS / 1000; kind[1] = KINDS / 100 % 10; kind[2] = KINDS / 10 % 10; kind[3] = KINDS % 10;
    run node(0); run node(1); run node(2)
  }
end:
  do
  :: d_step { newest < CHANGES && (FORCE || (MAY_CHANGE && IS_COPIED(kind[newest + 1]))) ->
       newest++; read = 0; gathered = 0; written = 0 }
  :: assert(!(decided[1] && (decided[0] || kept || COUNTS(held, 0))))
  od
}
