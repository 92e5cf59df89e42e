/* Why several nodes may change the voter list at the same time (shardkv/cluster/voters/changes.py), for one shard.

   The shard's leaders are those of acceptors.pml. The leader of term 0 renews its lease, and drops a replica from its
   set. That replica asks to lead in term 1. They must not both succeed, and once the replica leads, the first leader
   must never have a lease again. -DLEASES=1 checks the lease, and -DLEASES=0 the set.

   Meanwhile each of STEPS proposers starts from any list that has been made, asks for votes in its own epoch, and adds
   or removes any voter. It may halt at any moment. There are three nodes, and the bits of FIRST are the first voters.
   A node learns a list only from the proposer that it answers, because knowing more would only make it refuse more.
   Two proposers in one epoch are left out, and so is the switch of acceptors.

   -DWITHOUT=n removes one of these rules:

   1. A voter refuses a proposer whose list is older than its own.
   2. A node adopts the list of the proposer that it answers.
   3. A step changes one voter.
   4. A majority stores the sum of the records that a majority has told.
   5. A step waits until the leases that those nodes have granted under earlier lists have ended.
   6. A leader counts only the answers that it has got under its present list.
   7. A voter refuses a proposer whose epoch is earlier than that of its last vote.

   Rule 5 needs no answer from a node to which they have granted no lease, so a dead node need not delay a step. */

#define RULE(n)      (WITHOUT != n)
#define BIT(n)       (1 << (n))
#define COUNT(set)   (((set) & 1) + ((set) >> 1 & 1) + ((set) >> 2))
#define MOST(set, v) (2 * COUNT((set) & voters[v]) > COUNT(voters[v]))

/* Proposer p makes the versions UNCHANGED(p) and UNCHANGED(p) + 1. A version without voters has not been made. */
#define UNCHANGED(p) (2 * (p) + 1)
byte voters[2 * STEPS + 1];
byte list[3], leaders_list[2];         /* the version that each node and each leader knows */
byte last_vote[3];

#define DROPPED  1                     /* the set without the replica */
#define ACCEPTED 2                     /* the ballot of term 1 */
byte record[3];
byte agreed[2];                        /* by term, the nodes whose answers the leader counts */
bool decided[2];
byte promised, held;                   /* the nodes whose lease runs on their own clock, and on the leader's */
byte kept, kept_list;                  /* the lease that the first leader still has from an earlier list */

#define GRANTED_BEFORE(v) ((leaders_list[0] < (v) -> held : 0) | (kept_list < (v) -> kept : 0))

inline forget_kept() { kept = 0; kept_list = 0 }

inline leader_learns(t, v) {
  if
  :: v > leaders_list[t] ->
     if :: !t && MOST(held, leaders_list[0]) -> kept = held; kept_list = leaders_list[0] :: else fi;
     leaders_list[t] = v;
     if :: RULE(6) -> agreed[t] = 0; held = (t -> held : 0) :: else fi
  :: else
  fi
}

inline count(t) {
  leader_learns(t, list[i]); agreed[t] = agreed[t] | BIT(i);
  if :: MOST(agreed[t], leaders_list[t]) -> decided[t] = true; agreed[t] = 0; leaders_list[t] = 0 :: else fi
}

proctype node(byte i) {
end:
  do
  :: d_step { LEASES && !(record[i] & ACCEPTED) ->
       leader_learns(0, list[i]); promised = promised | BIT(i); held = held | BIT(i);
       if :: MOST(held, leaders_list[0]) -> forget_kept() :: else fi }
  :: d_step { promised & BIT(i) ->
       promised = promised & ~BIT(i); held = held & ~BIT(i); kept = kept & ~BIT(i);
       if :: !MOST(kept, kept_list) -> forget_kept() :: else fi }
  :: d_step { !LEASES && !decided[0] && !(record[i] & ACCEPTED) -> record[i] = record[i] | DROPPED; count(0) }
  :: d_step { !decided[1] && !(record[i] & DROPPED) && !(promised & BIT(i)) ->
       record[i] = record[i] | ACCEPTED; count(1) }
  od
}

/* Each voter of version v that has not answered yet may do so, until most have. */
#define ANSWER(i, v, may, effect) \
  :: d_step { !MOST(answered, v) && voters[v] & ~answered & BIT(i) && may(i) -> \
       list[i] = (list[i] > v || !RULE(2) -> list[i] : v); answered = answered | BIT(i); effect(i) }
#define ASK(v, may, effect) \
  do ANSWER(0, v, may, effect) ANSWER(1, v, may, effect) ANSWER(2, v, may, effect) :: MOST(answered, v) -> break od; skip

#define MAY_VOTE(i) ((list[i] <= known || !RULE(1)) && (last_vote[i] <= p || !RULE(7)))
#define CONFIRMS(i) (list[i] <= known)
#define VOTE(i)     last_vote[i] = p
#define TELL(i)     sum = sum | record[i]
#define STORE(i)    record[i] = record[i] | (RULE(4) -> sum : 0)

proctype proposer(byte p) {
  byte known, answered, told, sum, next;
  atomic { select(known : 0 .. UNCHANGED(p) - 1); if :: voters[known] :: else -> known = 0 fi }
  ASK(known, MAY_VOTE, VOTE);
  d_step { voters[UNCHANGED(p)] = voters[known]; known = UNCHANGED(p); answered = 0 }
  ASK(known, CONFIRMS, TELL);
  d_step { told = (LEASES -> answered : 0); answered = 0 }
  ASK(known, CONFIRMS, STORE);
  atomic {
    !(GRANTED_BEFORE(known) & told) || !RULE(5) ->
    select(next : 1 .. 7);
    voters[known + 1] = (COUNT(next ^ voters[known]) == 1 || !RULE(3) -> next : voters[known]);
    known = 0; answered = 0; told = 0; sum = 0; next = 0
  }
}

init {
  byte v;
  atomic {
    voters[0] = FIRST;
    for (v : 0 .. 2) { run node(v) }
    for (v : 0 .. STEPS - 1) { run proposer(v) }
    v = 0
  }
end:
  do
  :: atomic {
       select(v : 1 .. 2 * STEPS);
       if
       :: voters[v] && !decided[0] -> leader_learns(0, v)
       :: voters[v] && !decided[1] -> leader_learns(1, v)
       :: assert(!(decided[1] && (decided[0] || kept || MOST(held, leaders_list[0]))))
       fi;
       v = 0 }
  od
}
