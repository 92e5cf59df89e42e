from .plain_kernels import add_numbers as add_numbers
from .plain_kernels import all_of_type as all_of_type
from .plain_kernels import count_rows as count_rows
from .plain_kernels import has_none as has_none
from .plain_kernels import keep_least as keep_least
from .plain_kernels import look_up as look_up
from .plain_kernels import not_beyond as not_beyond
