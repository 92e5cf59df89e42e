#!/bin/sh
# Brings the pods of shardkv.yaml up to date with their StatefulSet, and returns when all are ready again.
#
#   update.sh [options for kubectl, such as --namespace NAME]
#
# It evicts the outdated pods. Kubernetes refuses an eviction that would break the disruption budget, so a ready pod
# stops only while the other two are ready. If a new pod never becomes ready, the script keeps waiting: undo the change,
# and the script replaces that pod again. It is safe to interrupt it, and to run it twice at once.
set -eu

while :; do
	state=$(kubectl "$@" get statefulset kv --output \
		'jsonpath={.metadata.namespace} {.metadata.generation} {.spec.replicas} {.status.observedGeneration} {.status.updateRevision}')
	read -r namespace generation replicas observed revision <<-END
		$state
	END
	if [ "$observed" = "$generation" ]; then
		outdated=$(kubectl "$@" get pods --selector "app=shardkv,controller-revision-hash!=$revision" --output \
			'jsonpath={range .items[*]}{.metadata.name}/{.metadata.uid} {end}')
		for pod in $outdated; do
			# With the uid, the request cannot hit a newer pod of the same name.
			printf '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "%s"},
				"deleteOptions": {"preconditions": {"uid": "%s"}}}' "${pod%/*}" "${pod#*/}" |
				kubectl "$@" create --raw "/api/v1/namespaces/$namespace/pods/${pod%/*}/eviction" --filename - \
					>/dev/null && echo "${pod%/*} is stopping" || echo "${pod%/*} must wait"
		done
		ready=$(kubectl "$@" get pods --selector "app=shardkv,controller-revision-hash=$revision" --output \
			'jsonpath={range .items[*]}{.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}')
		[ "$(echo "$ready" | grep -c True)" != "$replicas" ] || break
	fi
	sleep 2
done
echo "all pods are up to date and ready"
