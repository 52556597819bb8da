# Stands in for kubectl. Of three pods, only raft-kv-2 is up to date. Each eviction and deletion is written to descriptor 3.
#
#   READY       the numbers of the pods that are ready
#   CAN_STOP    true or false: whether raftctl can-stop agrees
#   STATUS      what raftctl status prints in raft-kv-2. The other pods always have a halted member
#   SHARDS      what raftctl groups prints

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
    'get statefulset '*) echo "shop,2,2,new,3,1,$(echo "$READY" | wc -w | tr -d ' ')" ;;
    'get poddisruptionbudget '*) ;;
    'get pods '*'hash!=new '*) echo raft-kv-0 raft-kv-1 ;;
    'get pods '*'hash=new '*Ready*) echo "raft-kv-2 $(is_ready 2)" ;;
    'get pods '*'hash=new '*) echo raft-kv-2 ;;
    'get pods '*) for number in 0 1 2; do echo "raft-kv-$number $(is_ready $number)"; done ;;
    'get pod '*) echo "true,$(is_ready "${3##*-}")" ;;
    'exec '*' can-stop '*) $CAN_STOP ;;
    'exec raft-kv-2 '*' status') echo "$STATUS" ;;
    'exec '*' status') echo '{"cannot_apply":{"index":7}}' ;;
    'exec '*' groups') echo "$SHARDS" ;;
    'create --raw '*/eviction' '*)
      cat >/dev/null
      evicted=${3%/eviction}
      evict "${evicted##*-}"
      ;;
    'delete pod '*) echo "deleted $3" >&3 ;;
    *) echo "unexpected: kubectl $*" >&3 && return 1 ;;
  esac
}
