#!/bin/sh
# Arguments are as for the official Redis image: none, options, a configuration file, redis-server, or any command.
set -e

# The image's redis-server is a link to this script, for commands such as: sh -c "redis-server --requirepass $PASSWORD"
[ "${0##*/}" != redis-server ] || exec "${0%/*}/entrypoint.sh" shardkv-node "$@"

case "${1-}" in
redis-server | redis-stack-server) shift && set -- shardkv-node "$@" ;;
-* | *.conf) set -- shardkv-node "$@" ;;
esac

# Started as root (--user root): give /data to the node's user, then drop privileges.
if [ "$1" = shardkv-node ] && [ "$(id -u)" = 0 ]; then
	find . \! -user shardkv -exec chown shardkv:shardkv '{}' +
	exec setpriv --reuid=shardkv --regid=shardkv --clear-groups "$0" "$@"
fi

# Keep data files private, unless a custom umask is set.
[ "$(umask)" != 0022 ] || umask 0077

# Redis Stack's image takes options from variables, which it splits at blanks, and from /redis-stack.conf.
# Arguments come last here, so they win.
options="${REDIS_DATA_DIR:+--dir $REDIS_DATA_DIR}\
${REDISEARCH_ARGS:+ --loadmodule redisearch.so $REDISEARCH_ARGS}\
${REDISJSON_ARGS:+ --loadmodule rejson.so $REDISJSON_ARGS}\
${REDISTIMESERIES_ARGS:+ --loadmodule redistimeseries.so $REDISTIMESERIES_ARGS}\
${REDISBLOOM_ARGS:+ --loadmodule redisbloom.so $REDISBLOOM_ARGS}\
${REDIS_ARGS:+ $REDIS_ARGS}"
if [ "$1" = shardkv-node ]; then
	set -f
	case "${2-}" in
	--version | --help | -v | -h) ;;
	launch)
		if [ -n "$options" ]; then
			echo "launch does not read REDIS_ARGS and the other variables of Redis Stack: give these as arguments" >&2
			exit 1
		fi
		;;
	"" | --*)
		shift
		[ -f /redis-stack.conf ] && file=/redis-stack.conf || file=
		set -- shardkv-node $file $options "$@"
		;;
	*)
		file=$2
		shift 2
		set -- shardkv-node "$file" $options "$@"
		;;
	esac
fi

# Two defaults differ, unless an option or the configuration file sets them. The container network controls which ports
# are reachable, so protected mode is off. And a primary of a cluster that is stopped lets a replica take over first.
if [ "$1" = shardkv-node ] && [ "${2-}" != launch ]; then
	for default in protected-mode=no shutdown-on-sigterm=failover; do
		name=${default%=*}
		case " $* " in
		*" --$name "* | *" --version "* | *" --help "* | *" -v "* | *" -h "*) ;;
		*) grep -qise "^[[:space:]]*$name" -- "${2-}" || set -- "$@" "--$name" "${default#*=}" ;;
		esac
	done
fi
exec "$@"
