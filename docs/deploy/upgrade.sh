#!/bin/sh
# Replaces the pods of the StatefulSet raft-kv that do not run its present template. Arguments go to kubectl, such as -n shop.
#
# A pod goes only if raftctl can-stop agrees, because ready pods do not prove that every shard keeps its majority. The script
# evicts the pod, so the PodDisruptionBudget has to agree too. It deletes only a standby, or a pod that is not ready anyway; see
# may_delete. It waits while the new build has a halted member; see new_build_works. It can be interrupted and run again.
#
# With --together as its first argument, it replaces all pods at once, for a state that is too large to move within a pause. The service is
# down meanwhile; see restart_together. Only the run that has stopped the pods starts the old build again if the new one is stuck.
#
#   RAFTCTL_OPTIONS            options for raftctl inside the pods, if their variable RAFT_SECRET_FILE is not enough
#   UPGRADE_SKIP_CAN_STOP=1    leaves the decision to the budget alone
#   UPGRADE_TIMEOUT_SECONDS    when to give up; 3600 by default
set -eu

# Where raftctl finds the node of its own pod, unless RAFTCTL_OPTIONS has a --node.
# EMBEDDED: add the prefix of the operator's routes after the port.
own_node=127.0.0.1:8101
case " ${RAFTCTL_OPTIONS:-}" in
  *' --node'*) ;;
  *) RAFTCTL_OPTIONS="--node $own_node ${RAFTCTL_OPTIONS:-}" ;;
esac

# Succeeds if no up-to-date pod has a halted member. A host of entities stays ready with one, because it cannot know whether its build is
# the faulty one. Halted members of the other pods do not count, because they wait for their correction.
new_build_works() {
  new_pods=$(kubectl "$@" get pods -l "app=raft-kv,controller-revision-hash=$revision" -o jsonpath='{.items[*].metadata.name}') || return 1
  for new_pod in $new_pods; do
    own=$(kubectl "$@" exec "$new_pod" -c raft-kv -- raftctl $RAFTCTL_OPTIONS --json status) || return 1
    case $own in
      *'"group":'[0-9]*) groups=$(kubectl "$@" exec "$new_pod" -c raft-kv -- raftctl $RAFTCTL_OPTIONS --json groups) || return 1 ;;
      # A rollback may start a release that has no such command.
      *) groups= ;;
    esac
    # The status covers a single group, or the directory. A shard lists the hosts of its halted members as missing. A shard that is lost
    # or has stopped is down with any of its builds, so it holds up no upgrade.
    halt="\"cannot_apply\":[{]|\"missing\":[[]([0-9]+,)*$((${new_pod##*-} + 1))[],]"
    if printf '%s\n' "$own" "$groups" | grep -Ev '"problem":"(lost|stopped)"' | grep -Eq "$halt"; then
      echo "$new_pod is up to date, but one of its members has halted or is behind. See raftctl status and raftctl groups in that pod"
      return 1
    fi
  done
}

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
  kubectl "$@" exec "${asked:-$pod}" -c raft-kv -- raftctl $RAFTCTL_OPTIONS can-stop $((${pod##*-} + 1)) || return 1
  new_build_works "$@"
}

# Succeeds if the node in the pod $1 answers that it is a standby. The other arguments go to kubectl.
is_standby() {
  standby=$1
  shift
  kubectl "$@" exec "$standby" -c raft-kv -- raftctl $RAFTCTL_OPTIONS --json status 2>/dev/null | grep -q '"is_standby":true'
}

# Succeeds if the pod in $pod may go without the budget, after can_stop has agreed. The budget would keep two kinds of pods for ever:
#
# - Halted nodes vote but are not ready. An up-to-date pod that is not ready keeps them, because its build may be the fault.
# - A standby may hold the switch or run a third build, while up-to-date standbys are not ready before that switch. A standby runs no
#   commands, so the build in charge loses no voter with it.
may_delete() {
  [ "${UPGRADE_SKIP_CAN_STOP:-}" != 1 ] || return 1
  # A pod that is being deleted still runs during its preStop delay, so can-stop has counted on it.
  case $deletion_times in *[0-9]Z*) return 1 ;; esac
  pods=$(kubectl "$@" get pods -l "app=raft-kv,controller-revision-hash=$revision" -o jsonpath='{range .items[*]}{.metadata.name} {.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}') || return 1
  [ "$(echo "$pods" | grep -c .)" = "${updated:-0}" ] || return 1
  unready_pods=$(echo "$pods" | sed '/ True$/d; s/ .*//')
  if [ -z "$unready_pods" ]; then
    [ "${status#*,}" != True ]
    return
  fi
  for each_pod in $pod $unready_pods; do
    is_standby "$each_pod" "$@" || return 1
  done
}

# Prints the pods that do not run the present template. Standbys come first: a third build keeps the new one from its majority.
outdated_pods() {
  others=
  for old_pod in $(kubectl "$@" get pods -l "app=raft-kv,controller-revision-hash!=$revision" -o jsonpath='{.items[*].metadata.name}'); do
    if is_standby "$old_pod" "$@"; then echo "$old_pod"; else others="$others $old_pod"; fi
  done
  echo "$others"
}

# Succeeds if the template's image has the tag latest, which an image without a tag has too.
is_latest() {
  case ${image##*/} in
    *:latest) return 0 ;;
    '' | *:*) return 1 ;;
    *) return 0 ;;
  esac
}

# Ends the script when all pods have the template. A push of latest changes no template, so only a pod that has started during this run
# is known to have the pushed image.
finish() {
  if is_latest && [ "$updated_before" != 0 ]; then
    echo "cannot tell whether the pods run the image that was last pushed as $image. Push it with a tag of its own, such as the id" \
      "of the commit, put that tag into the template, and run this script again" >&2
    exit 1
  fi
  echo "all $replicas pods are up to date and ready"
  exit 0
}

# Replaces the pod in $pod, or says why it has to wait.
replace() {
  can_stop "$@" || return 1
  eviction="{\"apiVersion\":\"policy/v1\",\"kind\":\"Eviction\",\"metadata\":{\"name\":\"$pod\"}}"
  echo "$eviction" | kubectl "$@" create --raw "/api/v1/namespaces/$namespace/pods/$pod/eviction" -f - && return 0
  may_delete "$@" && kubectl "$@" delete pod "$pod"
}

# Replaces the first outdated pod that may go.
replace_next() {
  deletion_times=$(kubectl "$@" get pods -l app=raft-kv -o jsonpath='{.items[*].metadata.deletionTimestamp}')
  for pod in $(outdated_pods "$@"); do
    if said=$(replace "$@" 2>&1); then
      echo "$pod is being replaced"
      break
    fi
    echo "$pod waits: $said"
  done
}

# Prints the field $1 of the builds in the status that is in $own, if that is a number.
number_in_status() {
  echo "$own" | sed -n "s/.*\"$1\":\([0-9][0-9]*\).*/\1/p"
}

# Succeeds if the node in $pod stores its state within half of its stop timeout. Otherwise a stop may leave commands that only the old
# build may run. A check that could not be made is a refusal.
saves_in_time() {
  own=$(kubectl "$@" exec "$pod" -c raft-kv -- raftctl $RAFTCTL_OPTIONS --json status) || return 1
  case $own in
    # A host of several groups names their sum.
    *'"save_at_stop_ms":'*) takes=$(number_in_status save_at_stop_ms) ;;
    # A database only syncs.
    *'"is_on_disk":true'*) takes=0 ;;
    *) takes=$(number_in_status snapshot_ms) ;;
  esac
  may_take=$(number_in_status stop_timeout_ms)
  if [ -z "$takes" ] || [ -z "$may_take" ]; then
    echo "$pod does not say how long its stop takes. A program that allows mixed builds needs no --together"
    return 1
  fi
  if [ $((2 * takes)) -gt "$may_take" ]; then
    echo "$pod needs about $takes ms to store its state, and a stop may take $may_take ms. With the old image in the template, raise" \
      "--stop-timeout to at least $((takes / 400 + 1))s and terminationGracePeriodSeconds above that, and run this script without --together"
    return 1
  fi
}

# Succeeds if the node in the pod $1 says that its build cannot take the state over, or that only the old build has all results.
is_stuck() {
  stuck_pod=$1
  shift
  kubectl "$@" exec "$stuck_pod" -c raft-kv -- raftctl $RAFTCTL_OPTIONS --json status 2>/dev/null |
    grep -Eq '"has_failed_trial":true|"not_ready":"[^"]*--accept-replay'
}

# Succeeds if all pods are up to date and stuck. While one is not, it may still take charge, and migrate the state for good.
new_build_fails() {
  [ "${updated:-0}" = "$replicas" ] || return 1
  new_pods=$(kubectl "$@" get pods -l "app=raft-kv,controller-revision-hash=$revision" -o jsonpath='{.items[*].metadata.name}') || return 1
  for new_pod in $new_pods; do
    is_stuck "$new_pod" "$@" || return 1
  done
  [ -n "$new_pods" ]
}

# Ends the script if each pod has crashed and none is ready. Only their logs can say whether the new build has taken charge before.
fail_after_crashes() {
  restarts=$(kubectl "$@" get pods -l "app=raft-kv,controller-revision-hash=$revision" -o jsonpath='{range .items[*]}{.metadata.name} {.status.containerStatuses[?(@.name=="raft-kv")].restartCount}{"\n"}{end}') || return 0
  if [ "${ready:-0}" = 0 ] && [ "$(echo "$restarts" | grep -c ' [1-9]')" = "$replicas" ]; then
    echo "all new pods crash; see kubectl logs. If they crash at their start, take the way back above, and delete the pods" >&2
    exit 1
  fi
}

# Stops all outdated pods at once. Each node stores its state, and the new build continues from the state on its own disk.
restart_together() {
  old_pods=$(kubectl "$@" get pods -l "app=raft-kv,controller-revision-hash!=$revision" -o jsonpath='{.items[*].metadata.name}')
  [ -n "$old_pods" ] || return 0
  for new_pod in $(kubectl "$@" get pods -l "app=raft-kv,controller-revision-hash=$revision" -o jsonpath='{.items[*].metadata.name}'); do
    if is_stuck "$new_pod" "$@"; then
      echo "no pod was stopped, because the new build cannot take the state over; see raftctl status in $new_pod" >&2
      exit 1
    fi
  done
  for pod in $old_pods; do
    saves_in_time "$@" >&2 || { echo "no pod was stopped" >&2 && exit 1; }
    case $own in
      # Each new pod would refuse its data directory.
      *'"in_charge":null'* | *'"lacks_build_in_charge":true'*)
        echo "no pod was stopped, because no build is in charge yet; raftctl status in $pod says what to do" >&2
        exit 1
        ;;
      *'"is_standby":true'*) ;;
      *) serving_pod=$pod ;;
    esac
  done
  old_template=$(kubectl "$@" get pod "${serving_pod:-$pod}" -o jsonpath='{.metadata.labels.controller-revision-hash}')
  way_back=$(kubectl "$@" get controllerrevision "$old_template" -o jsonpath='{.revision}')
  echo "all pods are being replaced together. The way back is: kubectl rollout undo statefulset raft-kv --to-revision=$way_back"
  # The names are split into words on purpose.
  kubectl "$@" delete pod $old_pods
}

# Starts the old build again, which finds its data as it has left them.
go_back() {
  kubectl "$@" rollout undo statefulset raft-kv --to-revision="$way_back"
  kubectl "$@" delete pod -l "app=raft-kv,controller-revision-hash=$revision"
  echo "the new build cannot take the state over, so the template is the old one again, and its pods start. Correct the build" >&2
  exit 1
}

together=
if [ "${1:-}" = --together ]; then
  together=due
  shift
fi
way_back=
give_up_at=$(($(date +%s) + ${UPGRADE_TIMEOUT_SECONDS:-3600}))
updated_before=
while :; do
  state=$(kubectl "$@" get statefulset raft-kv -o jsonpath='{.metadata.namespace},{.metadata.generation},{.status.observedGeneration},{.status.updateRevision},{.spec.replicas},{.status.updatedReplicas},{.status.readyReplicas},{.spec.template.spec.containers[?(@.name=="raft-kv")].image}')
  IFS=, read -r namespace generation observed revision replicas updated ready image <<END
$state
END
  # Without its budget, every eviction would succeed.
  kubectl "$@" get poddisruptionbudget raft-kv >/dev/null
  if [ "$generation" = "$observed" ]; then
    updated_before=${updated_before:-${updated:-0}}
    if [ -n "$way_back" ]; then
      if new_build_fails "$@"; then go_back "$@"; fi
      fail_after_crashes "$@"
    fi
    if [ "${updated:-0}" = "$replicas" ] && [ "${ready:-0}" = "$replicas" ]; then
      finish
    fi
    case $together in
      '') replace_next "$@" ;;
      due)
        restart_together "$@"
        together=begun
        ;;
    esac
  fi
  if [ "$(date +%s)" -ge "$give_up_at" ]; then
    echo "giving up: ${updated:-0} of $replicas pods are up to date, and ${ready:-0} are ready. See kubectl logs of the others" >&2
    exit 1
  fi
  sleep 5
done
