from .plain_kernels import encode_rows as encode_rows
from .plain_kernels import pick_fields as pick_fields
