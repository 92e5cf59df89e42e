from .plain_kernels import gather as gather
from .plain_kernels import hash_columns as hash_columns
from .plain_kernels import untracked as untracked
