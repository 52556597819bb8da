#!/bin/sh
# Replaces the pods of the StatefulSet raft-kv that do not run its present template. Arguments go to kubectl, such as -n shop.
#
# It evicts them, and never deletes one. So the PodDisruptionBudget decides, and lets a ready pod go only while all others
# are ready. The script can be interrupted and run again at any time.
set -eu

give_up_at=$(($(date +%s) + ${UPGRADE_TIMEOUT_SECONDS:-3600}))
while :; do
  state=$(kubectl "$@" get statefulset raft-kv -o jsonpath='{.metadata.namespace},{.metadata.generation},{.status.observedGeneration},{.status.updateRevision},{.spec.replicas},{.status.updatedReplicas},{.status.readyReplicas}')
  IFS=, read -r namespace generation observed revision replicas updated ready <<END
$state
END
  # Without its budget, every eviction would succeed.
  kubectl "$@" get poddisruptionbudget raft-kv >/dev/null
  if [ "$generation" = "$observed" ]; then
    if [ "${updated:-0}" = "$replicas" ] && [ "${ready:-0}" = "$replicas" ]; then
      echo "all $replicas pods are up to date and ready"
      exit 0
    fi
    for pod in $(kubectl "$@" get pods -l "app=raft-kv,controller-revision-hash!=$revision" -o jsonpath='{.items[*].metadata.name}'); do
      eviction="{\"apiVersion\":\"policy/v1\",\"kind\":\"Eviction\",\"metadata\":{\"name\":\"$pod\"}}"
      if said=$(echo "$eviction" | kubectl "$@" create --raw "/api/v1/namespaces/$namespace/pods/$pod/eviction" -f - 2>&1); then
        echo "$pod is being replaced"
        break
      fi
      echo "$pod waits: $said"
    done
  fi
  if [ "$(date +%s)" -ge "$give_up_at" ]; then
    echo "giving up: ${updated:-0} of $replicas pods are up to date, and ${ready:-0} are ready. See kubectl logs of the others" >&2
    exit 1
  fi
  sleep 5
done
