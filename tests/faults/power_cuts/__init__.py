"""Power cuts under a node with ``appendfsync always``, on a real file system.

    python -m tests.faults.power_cuts --file-system xfs --cuts 500

The file system is on a device (``device.py``) that drops, tears and reorders the writes which no flush has followed.
Clients write and read (``load.py``) while the node rewrites its AOF and saves snapshots, as a primary or as a replica.
The power fails at a drawn operation of the device. After the next start, the node must have every write that a client
has seen acknowledged or has read, and no value may be damaged.

With ``--cluster``, the power fails on one or all hosts of a cluster with default options (``cluster.py``).

It needs Linux, root, /dev/fuse, loop devices and the file system's mkfs.
"""
