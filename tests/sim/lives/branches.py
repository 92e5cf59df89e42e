"""The rare branches of the cluster's rules, each with a part of the line that it logs."""

BRANCHES = {
    "a replica is elected": "Failover election won",
    "an election fails": "no majority of votes in time",
    "a primary is elected again after a vote against it": "Elected again",
    "a shard without slots gets a successor": "Taking over a shard without slots",
    "a node follows its leader out of an emptied shard": "has left this shard",
    "an emptied primary joins the shard of its last slot": "has taken this shard's last slot",
    "a claim of a replaced primary is ignored": "which has been replaced",
    "a claim of an unconfirmed primary is ignored": "which is not confirmed",
    "a stale claim is corrected": "sending an UPDATE",
    "a new owner outbids the previous one": "Outbidding",
    "two config epochs collide": "configEpoch collision",
    "a candidate with stale slots is refused": "has under a greater epoch",
    "a candidate of a replaced primary is refused": "its primary does not lead",
    "a candidate that has missed a handover is refused": "has missed a handover",
    "a copy outside the in-sync set may not stand": "my copy is not in the in-sync set",
    "a restarted primary yields to a better copy": "has more data than I could restore",
    "a primary without replicas steps down": "No replica can follow",
    "a replica without its data may not stand": "a full sync has discarded its data",
    "a leader with an older disk is ignored": "does not know that it leads",
    "a voter with a disk from before it joined ends its ID": "that it does not remember",
    "a MEET waits for a ban": "CLUSTER MEET waits",
    "a node is short of CPU": "timers are",
    "a change of voters is given up": "Giving up the change of voters",
    "a manual failover times out": "Manual failover timed out",
    "a target takes an offer": "Atomic migration: taking over",
    "a successor completes a handover": "Continuing the handover",
    "a source keeps slots that were in doubt": "which has not taken them",
    "a source withdraws an offer by itself": "which does not answer on the cluster bus",
    "a node keeps the keys of a lost slot": "They stay here",
}


def branches_in(line):
    return [name for name, text in BRANCHES.items() if text in line]
