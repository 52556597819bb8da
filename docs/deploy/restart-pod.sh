#!/bin/sh
# Restarts one pod of the StatefulSet raft-kv with another image and further variables. docs/deploy/README.md says when to use it.
#
#   restart-pod.sh POD IMAGE [NAME=VALUE ..] [ARGUMENTS FOR KUBECTL, such as -n shop]
#
# A StatefulSet has one template. With the strategy OnDelete, a new pod gets the template of that moment, and keeps it when its container
# restarts. So this script changes the template, deletes the pod, and puts the template back as soon as the new pod exists.
#
# It asks neither raftctl can-stop nor the PodDisruptionBudget, because both refuse while the cluster is down.
set -eu

refuse() {
  echo "$1" >&2
  exit 2
}

[ $# -ge 2 ] || refuse "usage: restart-pod.sh POD IMAGE [NAME=VALUE ..], as in: restart-pod.sh raft-kv-0 registry.example.org/raft-kv:4f2a9c1"
pod=$1
image=$2
shift 2
case $pod in
  raft-kv-[0-9]*) ;;
  *) refuse "$pod is no pod of the StatefulSet raft-kv; name one such as raft-kv-0" ;;
esac
case $image in
  '' | -* | *=*) refuse "name the image after the pod" ;;
esac
variables=
while [ $# -gt 0 ]; do
  case $1 in
    -*) break ;;
    *[[:space:]]*) refuse "a variable must have no space: $1" ;;
    *=*) variables="$variables $1" && shift ;;
    *) refuse "$1 is neither NAME=VALUE nor an option of kubectl" ;;
  esac
done

strategy=$(kubectl "$@" get statefulset raft-kv -o jsonpath='{.spec.updateStrategy.type}')
[ "$strategy" = OnDelete ] || refuse "the update strategy is $strategy, so all pods would restart. Set it to OnDelete, as kubernetes.yaml does"
template=$(kubectl "$@" get statefulset raft-kv -o jsonpath='{.spec.template}')

# Runs in a subshell, so that the template is put back after a failure too.
restart() (
  set -e
  # The variables are split into words on purpose. They come first, so that no pod can get the image without them.
  [ -z "$variables" ] || kubectl "$@" set env statefulset raft-kv -c raft-kv $variables
  kubectl "$@" set image statefulset raft-kv "raft-kv=$image"
  while :; do
    state=$(kubectl "$@" get statefulset raft-kv -o jsonpath='{.metadata.generation},{.status.observedGeneration},{.status.updateRevision}')
    IFS=, read -r generation observed revision <<END
$state
END
    [ "$generation" != "$observed" ] || break
    sleep 1
  done

  kubectl "$@" delete pod "$pod"
  created=
  while [ -z "$created" ]; do
    sleep 1
    created=$(kubectl "$@" get pod "$pod" --ignore-not-found -o jsonpath='{.metadata.labels.controller-revision-hash}')
  done
  if [ "$created" != "$revision" ]; then
    echo "$pod has another template than it should. Pause any tool that manages the StatefulSet, and run this command again" >&2
    exit 1
  fi
)

# Ctrl-C ends only the subshell.
trap : INT TERM HUP
set +e
restart "$@"
code=$?
if ! kubectl "$@" patch statefulset raft-kv --type=json -p "[{\"op\":\"replace\",\"path\":\"/spec/template\",\"value\":$template}]"; then
  echo "the template may still have $image$variables. Correct it with kubectl edit statefulset raft-kv" >&2
  exit 1
fi
[ "$code" != 0 ] || echo "$pod starts with $image$variables. It returns to the template when it is deleted or evicted"
exit "$code"
