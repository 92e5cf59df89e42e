#!/bin/sh
# Arguments are as for the official Redis image: none, options, a configuration file, redis-server, or any command.
set -e

# Process 1 gets only the signals that it handles, so without this an early `docker stop` would be lost.
trap 'exit 0' TERM

# The image's redis-server is a link to this script, for commands such as: sh -c "redis-server --requirepass $PASSWORD"
[ "${0##*/}" != redis-server ] || set -- shardkv-node "$@"

case "${1-}" in
redis-server | redis-stack-server) shift && set -- shardkv-node "$@" ;;
-* | *.conf) set -- shardkv-node "$@" ;;
esac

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

# Without a password a node admits only the clients inside its container, unless this variable says otherwise.
[ "${ALLOW_EMPTY_PASSWORD-}" = yes ] && open="--protected-mode no" || open=

if [ "$1" = shardkv-node ]; then
	set -f
	case "${2-}" in
	--version | --help | -v | -h) ;;
	launch)
		if [ -n "$options" ]; then
			echo "launch does not read REDIS_ARGS and the other variables of Redis Stack: give these as arguments" >&2
			exit 1
		fi
		set -- "$@" $open
		;;
	"" | --*)
		shift
		[ -f /redis-stack.conf ] && file=/redis-stack.conf || file=
		set -- shardkv-node $file $open $options "$@"
		;;
	*)
		file=$2
		shift 2
		set -- shardkv-node "$file" $open $options "$@"
		;;
	esac
fi

# As root, give the data folder to the user shardkv, who then runs the program. If the folder's owner cannot be changed,
# the node says whether it can write there.
if { [ "$1" = shardkv-node ] || [ "$1" = shardkv-admin ]; } && [ "$(id -u)" = 0 ]; then
	as_user="setpriv --reuid=shardkv --regid=shardkv --clear-groups"
	if ! $as_user true 2>/dev/null; then
		echo "This container may not change its user. Start it with --user 999:999, or with the capabilities SETUID and SETGID." >&2
		exit 1
	fi
	find -H /data ${REDIS_DATA_DIR:+"$REDIS_DATA_DIR"} \! -user shardkv -exec chown -h shardkv:shardkv '{}' + || true
else
	as_user=
fi

# SIGTERM stays blocked, and so is not lost, until the node has started far enough to handle it.
[ "$1" != shardkv-node ] || exec env --block-signal=TERM $as_user "$@"
exec $as_user "$@"
