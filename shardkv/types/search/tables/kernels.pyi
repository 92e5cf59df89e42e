from .plain_kernels import gather as gather
from .plain_kernels import untracked as untracked
