from .kernels_pure import encode_rows as encode_rows
from .kernels_pure import pick_fields as pick_fields
