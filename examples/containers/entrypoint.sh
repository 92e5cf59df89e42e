#!/bin/sh
# Takes what the official image of Redis takes: nothing, options, a configuration file, redis-server, or any command.
set -e

# The image's redis-server is a link to this script, for commands such as: sh -c "redis-server --requirepass $PASSWORD"
[ "${0##*/}" != redis-server ] || exec "${0%/*}/entrypoint.sh" shardkv-node "$@"

case "${1-}" in
redis-server) shift && set -- shardkv-node "$@" ;;
-* | *.conf) set -- shardkv-node "$@" ;;
esac

# Started as root (--user root): what is in /data becomes the node's, and so does the process.
if [ "$1" = shardkv-node ] && [ "$(id -u)" = 0 ]; then
	find . \! -user shardkv -exec chown shardkv:shardkv '{}' +
	exec setpriv --reuid=shardkv --regid=shardkv --clear-groups "$0" "$@"
fi

# Snapshots and logs are nobody else's business, unless somebody has said otherwise.
[ "$(umask)" != 0022 ] || umask 0077

# Which ports can be reached is for the container's network to say: without a password, too, unless an option asks for
# protection.
if [ "$1" = shardkv-node ] && [ "${2-}" != launch ]; then
	case " $* " in
	*" --protected-mode "* | *" --version "* | *" --help "* | *" -v "* | *" -h "*) ;;
	*) grep -qise '^[[:space:]]*protected-mode' -- "${2-}" || set -- "$@" --protected-mode no ;;
	esac
fi
exec "$@"
