"""Encodes and decodes the RDB format: files, replication transfers and DUMP payloads.

``reader.RdbReader`` and ``loader.RdbLoader`` take chunks of bytes, ``writer`` makes them, ``payload`` is DUMP and
RESTORE. Nothing here touches a file. Input is untrusted: any bytes produce either a value or an ``RdbFault``.
"""
