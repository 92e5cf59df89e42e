from shardkv.persist.aof.marks import MarkWriter
from shardkv.replication.history import History
from shardkv.state.replication.propagation import Propagation
from shardkv.state.replication.replication import Replication

def aof_marks(replication: Replication, history: History, propagation: Propagation, marks: MarkWriter) -> bytes: ...
