"""Access control: users, ACL rules and the ACL log.

A *user* has selectors, the first of which (the root) always exists. A *selector* is a set of commands, of key patterns
and of channel patterns; a request is allowed if one selector allows all of it. Rules are the words of ACL SETUSER.

This package does not depend on clients or command declarations. Command names and categories come from a ``Catalog``; a
request's keys and channels are given as argument positions.
"""
