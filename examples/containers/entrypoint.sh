#!/bin/sh
# Arguments are as for the official Redis image: none, options, a configuration file, redis-server, or any command.
set -e

# The image's redis-server is a link to this script, for commands such as: sh -c "redis-server --requirepass $PASSWORD"
[ "${0##*/}" != redis-server ] || exec "${0%/*}/entrypoint.sh" shardkv-node "$@"

case "${1-}" in
redis-server) shift && set -- shardkv-node "$@" ;;
-* | *.conf) set -- shardkv-node "$@" ;;
esac

# Started as root (--user root): give /data to the node's user, then drop privileges.
if [ "$1" = shardkv-node ] && [ "$(id -u)" = 0 ]; then
	find . \! -user shardkv -exec chown shardkv:shardkv '{}' +
	exec setpriv --reuid=shardkv --regid=shardkv --clear-groups "$0" "$@"
fi

# Keep data files private, unless a custom umask is set.
[ "$(umask)" != 0022 ] || umask 0077

# The container network controls which ports are reachable, so protected mode is off
# unless an option turns it on.
if [ "$1" = shardkv-node ] && [ "${2-}" != launch ]; then
	case " $* " in
	*" --protected-mode "* | *" --version "* | *" --help "* | *" -v "* | *" -h "*) ;;
	*) grep -qise '^[[:space:]]*protected-mode' -- "${2-}" || set -- "$@" --protected-mode no ;;
	esac
fi
exec "$@"
