"""Handlers that read geographic indexes: positions, distances and searches (see ``values.geo``)."""

from cpython.conversion cimport PyOS_double_to_string
from cpython.mem cimport PyMem_Free
from libc.math cimport sqrt
from libc.string cimport memset, strlen

from operator import itemgetter

from ....values.geohash import LATITUDES, LONGITUDES
from ....values.kernels cimport distance, is_in_box, locate
from ....values.kernels import score_ranges
from ....values.zsets import ZSetValue
from ..core cimport FastPath
from ..doubles cimport add_reply_double, parse_double
from ..keyspace cimport count_hit
from ..output cimport FALLBACK, add_reply_bulk, add_reply_integer, add_reply_number
from ..requests cimport Request, Word, is_word, parse_integer

cdef enum:
    #: The most members in the searched cells. Larger searches are left to Python, which times them for the slow log.
    MAX_CANDIDATES = 4096

cdef struct Point:
    double x, y  #: Longitude and latitude.

cdef struct Search:
    Point center
    double half_width, half_height  #: Half the sides of a box, or both the radius of a circle, in metres.
    double unit  #: The metres per unit, or 0 until a shape is given.
    bint has_center, is_box, with_distance, with_hash, with_point
    int order  #: 1 for ASC, -1 for DESC, and 0 for no order.
    long long count  #: The value of COUNT, or 0 for all matches.

cdef double WEST = LONGITUDES[0], EAST = LONGITUDES[1], SOUTH = LATITUDES[0], NORTH = LATITUDES[1]
cdef double HASH_END = 2.0 ** 52
cdef object BY_DISTANCE = itemgetter(0)


cdef inline bint is_sorted_set(Request *request) except -1:
    return request.value != NULL and type(<object>request.value) is ZSetValue


cdef bint decode(object score, Point *point) except -1:
    """Decode a score into a point. Return False for a missing score, or one that is not a geohash."""
    if score is None or not 0 <= <double>score < HASH_END:
        return False
    locate(score, &point.x, &point.y)
    return True


cdef bint find_member(Request *request, Word *member, Point *point) except -1:
    return decode((<object>request.value).score(member.text[: member.size]), point)


cdef double parse_unit(Word *name) noexcept:
    """Return the metres of a unit, or 0 if it is unknown."""
    if is_word(name, b"M", 1):
        return 1.0
    if is_word(name, b"KM", 2):
        return 1000.0
    if is_word(name, b"FT", 2):
        return 0.3048
    return 1609.34 if is_word(name, b"MI", 2) else 0.0


cdef int add_reply_point(FastPath fast_path, Point point) except -1:
    add_reply_number(fast_path, c"*", 2)
    add_reply_double(fast_path, point.x)
    return add_reply_double(fast_path, point.y)


cdef int add_reply_length(FastPath fast_path, double length) except -1:
    cdef char *text = PyOS_double_to_string(length, c"f", 4, 0, NULL)
    try:
        return add_reply_bulk(fast_path, text, strlen(text))
    finally:
        PyMem_Free(text)


cdef int geopos(FastPath fast_path, Request *request) except -1:
    cdef size_t before = fast_path.size
    cdef Point point
    cdef int i
    if not is_sorted_set(request):
        return FALLBACK
    add_reply_number(fast_path, c"*", request.count - 2)
    for i in range(2, request.count):
        if not find_member(request, &request.word[i], &point):
            fast_path.size = before
            return FALLBACK
        add_reply_point(fast_path, point)
    return count_hit(fast_path, request)


cdef int geodist(FastPath fast_path, Request *request) except -1:
    cdef Point one, other
    cdef double unit = parse_unit(&request.word[4]) if request.count == 5 else 1.0
    if request.count > 5 or not unit or not is_sorted_set(request):
        return FALLBACK
    if not find_member(request, &request.word[2], &one) or not find_member(request, &request.word[3], &other):
        return FALLBACK
    add_reply_length(fast_path, distance(one.x, one.y, other.x, other.y) / unit)
    return count_hit(fast_path, request)


# ---- parsing a search

cdef bint parse_point(Word *words, Point *point) noexcept:
    if not parse_double(&words[0], &point.x) or not parse_double(&words[1], &point.y):
        return False
    return WEST <= point.x <= EAST and SOUTH <= point.y <= NORTH


cdef bint parse_shape(Word *words, bint is_box, Search *search) noexcept:
    """Parse ``radius unit`` or ``width height unit``."""
    cdef double width = 0, height = 0
    if search.unit or not parse_double(&words[0], &width) or not parse_double(&words[<int>is_box], &height):
        return False
    search.is_box, search.unit = is_box, parse_unit(&words[1 + is_box])
    search.half_width = width * search.unit / (1 + is_box)
    search.half_height = height * search.unit / (1 + is_box)
    return search.unit != 0 and width >= 0 and height >= 0


cdef int parse_option(Request *request, int at, Search *search) except -1:
    """Parse one option, and return the number of its words. 0 leaves the request to the Python command."""
    cdef Word *option = &request.word[at]
    cdef int left = request.count - at - 1
    if is_word(option, b"WITHDIST", 8):
        search.with_distance = True
    elif is_word(option, b"WITHHASH", 8):
        search.with_hash = True
    elif is_word(option, b"WITHCOORD", 9):
        search.with_point = True
    elif is_word(option, b"ASC", 3):
        search.order = 1
    elif is_word(option, b"DESC", 4):
        search.order = -1
    elif is_word(option, b"COUNT", 5) and left:
        return 2 if parse_integer(option + 1, &search.count) and search.count > 0 else 0
    elif is_word(option, b"FROMMEMBER", 10) and left and not search.has_center:
        search.has_center = True
        return 2 if find_member(request, option + 1, &search.center) else 0
    elif is_word(option, b"FROMLONLAT", 10) and left > 1 and not search.has_center:
        search.has_center = True
        return 3 if parse_point(option + 1, &search.center) else 0
    elif is_word(option, b"BYRADIUS", 8) and left > 1:
        return 3 if parse_shape(option + 1, False, search) else 0
    elif is_word(option, b"BYBOX", 5) and left > 2:
        return 4 if parse_shape(option + 1, True, search) else 0
    else:
        return 0
    return 1


# ---- searching

cdef list find_matches(object order, Search *search):
    """Distance, score and member of each point inside the shape; None leaves the search to the Python command."""
    cdef double width = search.half_width, height = search.half_height, away
    cdef double reach = sqrt(width * width + height * height) if search.is_box else width
    cdef Py_ssize_t start, end
    cdef Point point, center = search.center
    cdef list candidates = [], found = []
    for low, high in score_ranges(center.x, center.y, reach, width, height):
        start, end = order.bisect_left((low, b"")), order.bisect_left((high, b""))
        if len(candidates) + end - start > MAX_CANDIDATES:
            return None
        if start < end:
            candidates += order.entries(start, end)
    for score, member in candidates:
        if not decode(score, &point):
            return None
        away = distance(center.x, center.y, point.x, point.y)
        if is_in_box(point.x, point.y, center.x, center.y, width, height) if search.is_box else away <= reach:
            found.append((away, score, member))
    return found


cdef int geosearch(FastPath fast_path, Request *request) except -1:
    """Handle GEOSEARCH without ANY."""
    cdef Search search
    cdef Point point
    cdef int at = 2, taken, details
    if not is_sorted_set(request):
        return FALLBACK
    memset(&search, 0, sizeof(Search))
    while at < request.count:
        taken = parse_option(request, at, &search)
        if not taken:
            return FALLBACK
        at += taken
    cdef list found = (
        find_matches((<object>request.value)._order, &search) if search.has_center and search.unit else None
    )
    if found is None:
        return FALLBACK
    if search.order or search.count:
        found.sort(key=BY_DISTANCE, reverse=search.order < 0)
    if search.count:
        del found[search.count:]
    details = search.with_distance + search.with_hash + search.with_point
    add_reply_number(fast_path, c"*", len(found))
    for away, score, member in found:
        if details:
            add_reply_number(fast_path, c"*", 1 + details)
        add_reply_bulk(fast_path, <bytes>member, len(<bytes>member))
        if search.with_distance:
            add_reply_length(fast_path, <double>away / search.unit)
        if search.with_hash:
            add_reply_integer(fast_path, <long long><double>score)
        if search.with_point and decode(score, &point):
            add_reply_point(fast_path, point)
    return count_hit(fast_path, request)


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_handler("geopos", geopos)
    fast_path.add_handler("geodist", geodist)
    fast_path.add_handler("geosearch", geosearch)
