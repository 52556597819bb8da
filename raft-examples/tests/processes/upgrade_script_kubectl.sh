# Stands in for kubectl. Of three pods, only raft-kv-2 is up to date. Each eviction and deletion is written to descriptor 3.
#
#   READY       the numbers of the pods that are ready
#   CAN_STOP    true or false: whether raftctl can-stop agrees
#   STATUS      what raftctl status prints in raft-kv-2. The other pods always have a halted member
#   SHARDS      what raftctl groups prints
#   STANDBYS    the numbers of the other pods that are standbys instead
#   DELETED_AT  when a pod was deleted that still runs
#   IMAGE       the image of the template
#   UPDATED     how many pods the StatefulSet calls up to date; 1 by default
#   OLD_STATUS  what raftctl status prints in the other pods instead
#   RESTARTS    how often the container of each up-to-date pod has crashed; 0 by default

is_ready() {
  case $READY in *"$1"*) echo True ;; *) echo False ;; esac
}

# The budget lets a pod go only if both others are ready.
evict() {
  for other in 0 1 2; do
    [ "$other" = "$1" ] || [ "$(is_ready $other)" = True ] || return 1
  done
  echo "evicted raft-kv-$1" >&3
}

kubectl() {
  case $* in
    'get statefulset '*) echo "shop,2,2,new,3,${UPDATED:-1},$(echo "$READY" | wc -w | tr -d ' '),${IMAGE:-shop:4f2a9c1}" ;;
    'get poddisruptionbudget '*) ;;
    'get pods '*deletionTimestamp*) echo "${DELETED_AT:-}" ;;
    'get pods '*'hash!=new '*) echo raft-kv-0 raft-kv-1 ;;
    'get pods '*'hash=new '*restartCount*) for number in 0 1 2; do echo "raft-kv-$number ${RESTARTS:-0}"; done ;;
    'get pods '*'hash=new '*Ready*) echo "raft-kv-2 $(is_ready 2)" ;;
    'get pods '*'hash=new '*) echo raft-kv-2 ;;
    'get pods '*) for number in 0 1 2; do echo "raft-kv-$number $(is_ready $number)"; done ;;
    'get pod '*controller-revision-hash*) echo old ;;
    'get controllerrevision old '*) echo 7 ;;
    'rollout undo '*) echo "undone $5" >&3 ;;
    'get pod '*) echo "true,$(is_ready "${3##*-}")" ;;
    'exec '*' can-stop '*) $CAN_STOP ;;
    'exec raft-kv-2 '*' status') echo "$STATUS" ;;
    'exec '*' status')
      [ -z "${OLD_STATUS:-}" ] || { echo "$OLD_STATUS" && return; }
      case ${STANDBYS:-} in
        *"${2##*-}"*) echo '{"cannot_apply":null,"builds":{"is_standby":true}}' ;;
        *) echo '{"cannot_apply":{"index":7}}' ;;
      esac
      ;;
    'exec '*' groups') echo "$SHARDS" ;;
    'create --raw '*/eviction' '*)
      cat >/dev/null
      evicted=${3%/eviction}
      evict "${evicted##*-}"
      ;;
    'delete pod '*) shift 2 && echo "deleted $*" >&3 ;;
    *) echo "unexpected: kubectl $*" >&3 && return 1 ;;
  esac
}
