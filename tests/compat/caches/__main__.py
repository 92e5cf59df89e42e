"""Runs workloads with consecutive seeds, and exits with 1 if the node has done anything wrong."""

import argparse
import random
import sys

from .comparison import compare

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--workloads", type=int, default=50)
parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="the seed of the first workload")
arguments = parser.parse_args()
failed = 0
for seed in range(arguments.seed, arguments.seed + arguments.workloads):
    if faults := compare(seed):
        print("  wrong:", "; ".join(faults))
        failed += 1
print(f"{failed} of {arguments.workloads} workloads went wrong")
sys.exit(bool(failed))
