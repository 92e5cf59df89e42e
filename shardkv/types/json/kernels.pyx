"""The loops of ``scanning``, ``name_index``, ``access`` and ``editing``, compiled. Those modules describe them.

Pages are valid compact JSON and are scanned without bounds checks. Texts from clients are not trusted.
"""

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.ref cimport Py_INCREF
from cpython.tuple cimport PyTuple_New, PyTuple_SET_ITEM
from libc.stdint cimport uint32_t
from libc.string cimport memchr, memcpy, memset, strchr, strncmp

from . import nodes

cdef enum:
    BUCKET_BYTES = 512

cdef enum:  # roles of bytes
    QUOTE = 1, BACKSLASH, OPENER, CLOSER

cdef unsigned char[256] ROLES
ROLES[c'"'], ROLES[c"\\"] = QUOTE, BACKSLASH
ROLES[c"["] = ROLES[c"{"] = OPENER
ROLES[c"]"] = ROLES[c"}"] = CLOSER

cdef object Tree = nodes.Tree, Member = nodes.Member, new_tuple = tuple.__new__
cdef Py_ssize_t FILL = nodes.FILL, PAGE = nodes.PAGE


# ---- texts from clients


cdef inline bint is_escaped(Text quote, Text start) noexcept:
    cdef Text before = quote
    while before > start and (before - 1)[0] == c"\\":
        before -= 1
    return (quote - before) & 1


cdef inline Text closing_quote(Text start, Text end) noexcept:
    cdef Text at = start
    while at < end:
        at = <Text>memchr(at, c'"', end - at)
        if at == NULL:
            break
        if not is_escaped(at, start):
            return at
        at += 1
    return end


def string_end(bytes text not None, Py_ssize_t start, Py_ssize_t limit):
    cdef Text base = text
    return closing_quote(base + start, base + min(limit, len(text))) - base


def run_end(bytes text not None, Py_ssize_t start):
    cdef Text base = text
    cdef Text at = base + start
    cdef Text end = base + min(start + PAGE, len(text))
    cdef Py_ssize_t depth = 0, comma = start
    while at < end:
        if at[0] == c'"':
            at = closing_quote(at + 1, end)
        elif at[0] in b"[{":
            depth += 1
        elif at[0] in b"]}":
            if not depth:
                return at - base
            depth -= 1
        elif at[0] == c"," and not depth:
            comma = at - base
            if comma - start >= FILL:
                break
        at += 1
    return comma


def is_ordinary(bytes text not None, int max_depth):
    cdef Text at = text
    cdef Text end = at + len(text)
    cdef Text start
    cdef int depth = 0
    while at < end:
        start = at
        at += 1
        if start[0] == c'"':
            at = closing_quote(at, end) + 1
        elif start[0] in b"[{":
            depth += 1
            if depth > max_depth:
                return False
        elif start[0] in b"]}":
            depth -= 1
        elif start[0] in b"-0123456789":
            while c"0" <= at[0] <= c"9":  # bytes end with a NUL
                at += 1
            if at[0] in b"-+.eE":
                while at[0] in b"-+.eE0123456789":
                    at += 1
            elif at - start >= 20 or (at - start == 2 and start[0] == c"-" and start[1] == c"0"):
                return False
    return True


# ---- pages


cdef Text after_string(Text start) noexcept:
    cdef Text at = strchr(start + 1, c'"')
    while is_escaped(at, start):
        at = strchr(at + 1, c'"')
    return at + 1


cdef Text after_container(Text at) noexcept:
    """Quotes are only counted, so that the loop branches at brackets and backslashes but not at each string."""
    cdef unsigned int depth = 0, quotes = 0, role
    while True:
        role = ROLES[<unsigned char>at[0]]
        at += 1
        while role <= QUOTE:
            quotes ^= role
            role = ROLES[<unsigned char>at[0]]
            at += 1
        if role == BACKSLASH:
            at += 1
        elif not quotes:
            depth += 1 if role == OPENER else -1
            if not depth:
                return at


cdef Text member_end(Text at) noexcept:
    """The comma, bracket or final NUL after the member or value that starts here."""
    while at[0] not in b",]}\0":
        if at[0] in b"[{":
            return after_container(at)
        at = after_string(at) if at[0] == c'"' else at + 1
    return at


cdef inline Text first_member(Text container) noexcept:
    return <Text>NULL if container[1] in b"]}" else container + 1


cdef inline Text next_member(Text at) noexcept:
    at = member_end(at)
    return at + 1 if at[0] == c"," else NULL


cdef Text member_at(Text container, Py_ssize_t position) noexcept:
    cdef Text at = first_member(container)
    while position and at != NULL:
        at = next_member(at)
        position -= 1
    return at


cdef Py_ssize_t count_members(Text container, Text *closer) noexcept:
    cdef Py_ssize_t found = 0
    cdef Text at = container
    if first_member(container) == NULL:
        at += 1
    while at[0] not in b"]}":
        at = member_end(at + 1)
        found += 1
    closer[0] = at
    return found


cdef Text value_named(Text container, bytes name) noexcept:
    cdef Text at = first_member(container)
    cdef Text sought = PyBytes_AS_STRING(name)
    while at != NULL:
        if at[1] == sought[1] and strncmp(at, sought, len(name)) == 0:
            return at + len(name) + 1
        at = next_member(at)
    return NULL


cdef Text descend(Text at, tuple location, Py_ssize_t level) except? NULL:
    """The start of the value that the keys from ``level`` on lead to, or NULL."""
    cdef Py_ssize_t index
    cdef Text closer
    while at != NULL and level < len(location):
        key = location[level]
        if type(key) is bytes:
            at = value_named(at, <bytes>key) if at[0] == c"{" else NULL
        elif at[0] == c"[":
            index = key
            at = member_at(at, index if index >= 0 else max(0, index + count_members(at, &closer)))
        else:
            return NULL
        level += 1
    return at


def count(bytes page not None):
    cdef Text closer
    return count_members(page, &closer)


def offset(bytes page not None, Py_ssize_t position):
    return member_at(page, position) - <Text>page


def names(bytes page not None):
    cdef list found = []
    cdef Text at = first_member(page)
    cdef Text end
    while at != NULL:
        end = after_string(at)
        found.append(at[:end - at])
        at = next_member(end)
    return found


def values(bytes page not None):
    cdef list found = []
    cdef Text at = first_member(page)
    cdef Text end
    while at != NULL:
        if page[0] == c"{":
            at = after_string(at) + 1
        end = member_end(at)
        found.append(at[:end - at])
        at = end + 1 if end[0] == c"," else NULL
    return found


# ---- the index of names


cpdef list candidates(object index, bytes name):
    cdef uint32_t code = <uint32_t>hash(name), rest = code
    cdef Record *records
    cdef Py_ssize_t i
    while type(index) is list:
        index = (<list>index)[rest & 15]
        rest >>= 4
    records = <Record *>PyBytes_AS_STRING(index)
    return [records[i].position for i in range(len(<bytes>index) // 8) if records[i].code == code]


cdef object index_of(bytes bucket, int shift):
    """The index of any number of records."""
    cdef Record *records = <Record *>PyBytes_AS_STRING(bucket)
    cdef Record *ends[16]
    cdef Py_ssize_t sizes[16]
    cdef Py_ssize_t i, digit
    if len(bucket) <= BUCKET_BYTES or shift == 32:
        return bucket
    memset(sizes, 0, sizeof(sizes))
    for i in range(len(bucket) // 8):
        sizes[records[i].code >> shift & 15] += 8
    buckets = [PyBytes_FromStringAndSize(NULL, sizes[digit]) for digit in range(16)]
    for digit in range(16):
        ends[digit] = <Record *>PyBytes_AS_STRING(buckets[digit])
    for i in range(len(bucket) // 8):
        digit = records[i].code >> shift & 15
        ends[digit][0] = records[i]
        ends[digit] += 1
    return [index_of(smaller, shift + 4) for smaller in buckets]


cdef object with_record(object index, Record record, int shift):
    cdef Py_ssize_t digit
    if type(index) is not list:
        return index_of(<bytes>index + (<char *>&record)[:8], shift)
    digit = record.code >> shift & 15
    (<list>index)[digit] = with_record((<list>index)[digit], record, shift + 4)
    return index


def extended(index, list names not None, Py_ssize_t first):
    cdef Py_ssize_t added
    for added in range(len(names)):
        if candidates(index, names[added]):
            return index, added
        index = with_record(index, Record(<uint32_t>hash(names[added]), first + added), 0)
    return index, len(names)


# ---- trees
# A trail lists the branches and large members above a page, each followed by the number of the part that was taken.


cdef object leaf_at(object part, Py_ssize_t *position, list trail):
    """The leaf with the member at a position, which becomes the position within the leaf."""
    cdef tuple counts
    cdef Py_ssize_t which, members
    while type(part) is Tree:
        counts = <tuple>(<tuple>part)[COUNTS]
        for which in range(len(counts)):
            members = counts[which]
            if position[0] < members:
                break
            position[0] -= members
        if trail is not None:
            trail.append(part)
            trail.append(which)
        part = (<tuple>(<tuple>part)[PARTS])[which]
    return part


cdef object leaf_with(object tree, object key, Text *at, list trail):
    """The leaf with a member, or None. For a page ``at`` becomes the start of the value."""
    cdef Py_ssize_t position, length, above = 0 if trail is None else len(trail)
    cdef int kind = (<tuple>tree)[KIND]
    if type(key) is not bytes:
        position, length = key, (<tuple>tree)[LENGTH]
        if position < 0:
            position = max(0, position + length)
        if kind != c"[" or position >= length:
            return None
        leaf = leaf_at(tree, &position, trail)
        if type(leaf) is bytes:
            at[0] = member_at(<bytes>leaf, position)
        return leaf
    if kind != c"{":
        return None
    for position in candidates((<tuple>tree)[NAMES], <bytes>key):
        leaf = leaf_at(tree, &position, trail)
        if type(leaf) is bytes:
            at[0] = value_named(<bytes>leaf, <bytes>key)
            if at[0] != NULL:
                return leaf
        elif (<tuple>leaf)[NAME] == key:
            return leaf
        if trail is not None:
            del trail[above:]
    return None


cdef object reach(object node, tuple location, Text *at, list trail):
    """The tree at a location, or the page in which the value starts at ``at``, or None."""
    cdef Py_ssize_t level = 0
    if type(node) is bytes:
        at[0] = PyBytes_AS_STRING(node)
    while type(node) is Tree and level < len(location):
        node = leaf_with(node, location[level], at, trail)
        level += 1
        if type(node) is Member:
            if trail is not None:
                trail.append(node)
                trail.append(0)
            node = (<tuple>node)[VALUE]
    if type(node) is bytes:
        at[0] = descend(at[0], location, level)
        if at[0] == NULL:
            return None
    return node


cpdef object find(object node, tuple location):
    cdef Text at = NULL
    if not location:
        return node
    node = reach(node, location, &at, None)
    return at[:member_end(at) - at] if type(node) is bytes else node


cdef tuple with_item(tuple items, Py_ssize_t which, object new):
    cdef tuple copy = PyTuple_New(len(items))
    cdef Py_ssize_t i
    for i in range(len(items)):
        item = new if i == which else items[i]
        Py_INCREF(item)
        PyTuple_SET_ITEM(copy, i, item)
    return copy


cdef object rebuilt(bytes page, Text start, Text end, bytes new, list trail, Py_ssize_t grown_from):
    """The root after a piece of a page is replaced, or None if the page would be too long.

    The branches of the trail from ``grown_from`` on have gained a member.
    """
    cdef Text base = page
    cdef Py_ssize_t growth = len(new) - (end - start), i, which
    cdef tuple above
    cdef char *out
    if growth > 0 and len(page) + growth > PAGE:
        return None
    cdef object part = PyBytes_FromStringAndSize(NULL, len(page) + growth)
    out = PyBytes_AS_STRING(part)
    memcpy(out, base, start - base)
    memcpy(out + (start - base), <Text>new, len(new))
    memcpy(out + (start - base) + len(new), end, base + len(page) - end)
    for i in range(len(trail) - 2, -1, -2):
        above, which = <tuple>trail[i], trail[i + 1]
        if type(trail[i]) is Member:
            part = new_tuple(Member, (above[NAME], part))
            continue
        counts, length = above[COUNTS], above[LENGTH]
        if i >= grown_from:
            counts, length = with_item(counts, which, counts[which] + 1), length + 1
        parts = with_item(above[PARTS], which, part)
        part = new_tuple(Tree, (above[KIND], parts, counts, length, above[SIZE] + growth, above[NAMES]))
    return part


cpdef object replace_in_page(object node, tuple location, bytes value):
    """The root with another value at a location; None unless the old one is in a page that has room for the new one."""
    cdef Text at = NULL
    cdef list trail = []
    if not location:
        return value if type(node) is bytes else None
    page = reach(node, location, &at, trail)
    return rebuilt(<bytes>page, at, member_end(at), value, trail, len(trail)) if type(page) is bytes else None


cdef object append_in_page(object node, tuple location, bytes value, Py_ssize_t *length):
    """The root with one more element in the array at a location; None unless that ends in a page with room for it."""
    cdef Text at = NULL
    cdef list trail = []
    cdef Py_ssize_t above, last
    found = reach(node, location, &at, trail)
    above = len(trail)
    if type(found) is Tree and (<tuple>found)[KIND] == ord("["):
        length[0] = (<tuple>found)[LENGTH]
        last = length[0] - 1
        found = leaf_at(found, &last, trail)
        if type(found) is not bytes:
            return None
        at = PyBytes_AS_STRING(found) + len(<bytes>found) - 1
    elif type(found) is bytes and at[0] == c"[":
        length[0] = count_members(at, &at)
    else:
        return None
    length[0] += 1
    return rebuilt(<bytes>found, at, at, b"," + value if length[0] > 1 else value, trail, above)
