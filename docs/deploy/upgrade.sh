#!/bin/sh
# Replaces the pods of the StatefulSet raft-kv that do not run its present template. Arguments go to kubectl, such as -n shop.
#
# A pod goes only if raftctl can-stop agrees, because ready pods do not prove that every shard keeps its majority. The script
# evicts the pod, so the PodDisruptionBudget has to agree too. It deletes only a pod that is not ready anyway; see may_delete. It can be
# interrupted and run again.
#
#   RAFTCTL_OPTIONS            options for raftctl inside the pods, such as --token-file FILE
#   UPGRADE_SKIP_CAN_STOP=1    leaves the decision to the budget alone
#   UPGRADE_TIMEOUT_SECONDS    when to give up; 3600 by default
set -eu

# Succeeds if the cluster can do without the pod in $pod. A check that could not be made is a refusal.
can_stop() {
  [ "${UPGRADE_SKIP_CAN_STOP:-}" != 1 ] || return 0
  status=$(kubectl "$@" get pod "$pod" -o jsonpath='{.status.containerStatuses[?(@.name=="raft-kv")].started},{.status.conditions[?(@.type=="Ready")].status}') || return 1
  case $status in
    true,True) asked=$pod ;;
    # A pod that runs may be needed for a majority although it is not ready. It may be cut off, so ask a ready one if there is any.
    true,*)
      asked=$(kubectl "$@" get pods -l app=raft-kv -o jsonpath='{range .items[*]}{.metadata.name} {.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}' |
        sed -n 's/ True$//p' | head -n 1)
      ;;
    # A pod that has not started, for example because its image is wrong, is part of no majority.
    *) return 0 ;;
  esac
  # The options are split into words on purpose. The pods are numbered from 0, the nodes from 1.
  kubectl "$@" exec "${asked:-$pod}" -c raft-kv -- raftctl ${RAFTCTL_OPTIONS:-} can-stop $((${pod##*-} + 1))
}

# Succeeds if the pod in $pod may go without the budget, after can_stop has agreed. Halted nodes vote but are not ready, so the budget
# would keep all of them from their correction. An up-to-date pod that is not ready stops this, because its build may be the fault.
may_delete() {
  [ "${UPGRADE_SKIP_CAN_STOP:-}" != 1 ] || return 1
  [ "$status" = true,False ] || return 1
  pods=$(kubectl "$@" get pods -l "app=raft-kv,controller-revision-hash=$revision" -o jsonpath='{range .items[*]}{.metadata.name} {.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}') || return 1
  [ "$(echo "$pods" | grep -c ' True$')" = "${updated:-0}" ]
}

# Replaces the pod in $pod, or says why it has to wait.
replace() {
  can_stop "$@" || return 1
  eviction="{\"apiVersion\":\"policy/v1\",\"kind\":\"Eviction\",\"metadata\":{\"name\":\"$pod\"}}"
  echo "$eviction" | kubectl "$@" create --raw "/api/v1/namespaces/$namespace/pods/$pod/eviction" -f - && return 0
  may_delete "$@" && kubectl "$@" delete pod "$pod"
}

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
      if said=$(replace "$@" 2>&1); then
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
