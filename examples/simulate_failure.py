"""A cluster in virtual time: a node dies, is replaced, and comes back into a network that loses messages.

The nodes run the real cluster logic; only the network and the clock are simulated. The same seed gives the same run on
any machine.

    python examples/simulate_failure.py
"""

import shardkv


def main() -> None:
    """Kill a primary, watch the election, let it come back."""
    cluster = shardkv.simulate(seed=7, nodes=9, replicas=2)
    begin = len(cluster.log)
    dead = cluster.primary_of("a")
    assert dead is not None
    cluster.write("a")
    cluster.wait(1)

    cluster.kill(dead)
    print(f"{dead} dies at {cluster.now:.1f} s; recovered after {cluster.wait_until_ok():.2f} s")
    print(f"{cluster.primary_of('a')} serves its keys now; acknowledged writes lost: {cluster.lost_writes}")

    cluster.disturb(loss=0.2, delay=0.05)
    cluster.restart(dead)
    cluster.wait(10)
    cluster.heal()
    print(f"{dead} is back and follows: {cluster.replicas_of(cluster.primary_of('a') or '')}")
    print("\nNode logs:")
    for line in cluster.log[begin:]:
        if line.level in ("notice", "warning"):
            print(line)


if __name__ == "__main__":
    main()
