from .kernels_pure import add_numbers as add_numbers
from .kernels_pure import all_of_type as all_of_type
from .kernels_pure import count_rows as count_rows
from .kernels_pure import has_none as has_none
from .kernels_pure import keep_least as keep_least
from .kernels_pure import look_up as look_up
from .kernels_pure import not_beyond as not_beyond
