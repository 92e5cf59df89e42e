"""A real cluster in a test: it loses a primary but no data.

python examples/cluster_in_a_test.py
"""

import shardkv


def main() -> None:
    """Write keys, kill a primary, and read them back."""
    with shardkv.Cluster(shards=3, replicas=1) as cluster, cluster.client(decode_responses=True) as client:
        for name in ("ada", "grace", "barbara"):
            client.set(f"user:{name}", name.title())
            print(f"user:{name} lives on {cluster.primary_of(f'user:{name}')}")
        print("killed:", cluster.kill_primary_of("user:ada"))
        print("still there:", client.get("user:ada"))


if __name__ == "__main__":
    main()
