/* Why a leader may renew its lease with the voters alone (shardkv/cluster/quorum/lease.py), for one shard on five nodes.

   Node 0 leads in term 0, and node 3 asks to lead in term 1. Nobody checks its data, so this includes TAKEOVER. The
   voters change meanwhile, from {1} by way of {1, 2} to {2}. As in quorum.pml, a lease ends first for the
   leader and then for the node that has promised it. Once node 3 has had a lease, node 0 must never have one again.

   -DWITHOUT=n removes rule n. With -DOLD=t, the leader of term t runs a version before 0.8.0. -DFORCE=1 lets an operator
   replace the voters without their consent. */

#define RULE(n)        (WITHOUT != n)
#define BIT(n)         (1 << (n))
#define COUNT(set)     (((set) & 1) + ((set) >> 1 & 1) + ((set) >> 2 & 1) + ((set) >> 3 & 1) + ((set) >> 4))
#define MOST(set, all) (2 * COUNT((set) & (all)) > COUNT(all))
#define NODES          31
#define LEADER(t)      (3 * (t))

byte voters[3] = { 2, 6, 4 };
byte newest, list[5];                  /* the latest voter list, and the one that each node knows */
byte accepted;                         /* the nodes that have recorded term 1 */
byte promised[2], held[2];             /* by term, the nodes whose lease runs on their clock, and on the leader's */
byte confirmed[2];                     /* the nodes that have granted a lease since the leader got its list */
bool backed[2] = { 1, 0 };             /* most voters have granted a lease in this term */
bool replaced;
hidden byte k, knowing;

#define VOTERS(t)    voters[list[LEADER(t)]]
#define BY_VOTERS(t) (MOST(held[t], VOTERS(t)) && OLD != t && \
                      (MOST(confirmed[t], NODES) || !RULE(2)) && (OLD != 1 - t || !RULE(3)))
#define HAS_LEASE(t) ((t || !(accepted & 1)) && (backed[t] || OLD == t || !RULE(1)) && (MOST(held[t], NODES) || BY_VOTERS(t)))

inline learn(node, version) {
  if
  :: list[node] < version ->
     list[node] = version;
     if :: node == LEADER(node / 3) -> confirmed[node / 3] = 0 :: else fi
  :: else
  fi
}

/* A request and its answer both carry the sender's list. */
inline grant(t) {
  learn(i, list[LEADER(t)]);
  confirmed[t] = confirmed[t] | BIT(i);
  learn(LEADER(t), list[i]);
  promised[t] = promised[t] | BIT(i); held[t] = held[t] | BIT(i);
  backed[t] = backed[t] || MOST(held[t], VOTERS(t))
}

proctype node_steps(byte i) {
end:
  do
  :: d_step { !(accepted & BIT(i)) -> grant(0) }
  :: d_step { held[0] = held[0] & ~BIT(i) }
  :: d_step { !(held[0] & BIT(i)) -> promised[0] = promised[0] & ~BIT(i) }
  :: d_step { !(promised[0] & BIT(i)) -> accepted = accepted | BIT(i); learn(3, list[i]) }
  :: d_step { MOST(accepted, NODES) && accepted & BIT(i) -> grant(1) }
  :: d_step { learn(i, newest) }
  od
}

init {
  atomic { run node_steps(0); run node_steps(1); run node_steps(2); run node_steps(3); run node_steps(4) }
end:
  do
  /* voters/changes.py: most voters have recorded the list, and the leader has too, or else a node timeout has passed,
     in which the promises of its earlier voters have ended. */
  :: d_step {
       knowing = 0;
       for (k : 0 .. 4) { knowing = knowing | (list[k] == newest -> BIT(k) : 0) }
       if
       :: newest < 2 && (FORCE || (MOST(knowing, voters[newest]) && (list[0] == newest || !MOST(held[0], VOTERS(0))))) ->
          newest++
       :: else
       fi }
  :: d_step { replaced = replaced || HAS_LEASE(1); assert(!(replaced && HAS_LEASE(0))) }
  od
}
