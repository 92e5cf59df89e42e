from .kernels_pure import gather as gather
from .kernels_pure import hash_columns as hash_columns
from .kernels_pure import untracked as untracked
