#!/bin/sh
# Writes copies of the deployment files that fit your own program. docs/deploy/README.md says how to use them.
#
#   adapt.sh NAME DIRECTORY [PREFIX [--app]]
#
#   NAME         the name of the executable, which must also be the name in Server::new
#   DIRECTORY    where the copies go; it must not exist yet
#   PREFIX       what the program passes to Server::embed, such as /admin; leave it out for Server::main
#   --app        gives the public the port 9101 of the pods, which has no route for operators; the program must call EmbeddedNode::serve
set -eu

refuse() {
  echo "$1" >&2
  exit 2
}

[ $# = 2 ] || { [ $# = 3 ] && [ "$3" != --app ]; } || { [ $# = 4 ] && [ "$4" = --app ]; } ||
  refuse "usage: adapt.sh NAME DIRECTORY [PREFIX [--app]], as in: adapt.sh shop deploy /admin --app"
name=$1
directory=$2
export LC_ALL=C
case $name in
  '' | [!a-z]* | *[!a-z0-9_-]*) refuse "the name must begin with a small letter, and have only small letters, digits, - and _" ;;
esac
case ${3:-} in
  *[!A-Za-z0-9/_.-]*) refuse "the prefix must be a plain path, such as /admin" ;;
esac
[ ! -e "$directory" ] || refuse "$directory exists already; name a new directory"

prefix=$(echo "/${3:-}" | sed 's|//*|/|g; s|/$||')
variables=$(echo "$name" | tr 'a-z-' 'A-Z_')
# Kubernetes allows no underscore in a name.
resource=$(echo "$name" | tr _ -)

# Prints a file. Your program's build replaces the line that is marked with YOUR PROGRAM, and the line after it.
with_own_program() {
  sed '/# YOUR PROGRAM:/,$d' "$1"
  grep -q '# YOUR PROGRAM:' "$1" || return 0
  cat <<'END'
# raftctl comes from the commit of raft-actor that Cargo.lock names. If the context has the bare clone raft-actor.git, Cargo fetches from
# that, because a container reaches no local or private repository. The argument names another repository for raftctl.
ARG RAFT_ACTOR_GIT
RUN locked=$(sed -n '/^name = "raft-actor"$/,/^$/s/^source = "git+\(.*\)"$/\1/p' Cargo.lock); url=${locked%%[?#]*}; \
    if [ -d raft-actor.git ] && [ -n "$url" ]; then \
      printf '[url "file://%s/raft-actor.git"]\ninsteadOf = "%s"\n' "$PWD" "$url" >>"$HOME/.gitconfig"; \
    fi; \
    cargo install --locked --git "${RAFT_ACTOR_GIT:-$url}" ${locked:+--rev=${locked##*#}} --root /tools raft-actor-ctl
RUN cargo build --release --locked --bin raft-kv && cp /tools/bin/raftctl target/release/
END
  sed '1,/^RUN cargo build /d' "$1"
}

# The lines that are marked with EMBEDDED.
embedded='/# EMBEDDED:/d'
if [ $# -ge 3 ]; then
  embedded="$embedded
    s|raft-kv node --|raft-kv --|
    s|path: /health/|path: $prefix/health/|
    s|--node=raft-kv-http:8101|&$prefix|
    s|^own_node=.*|&$prefix|"
fi
if [ $# = 4 ]; then
  embedded="$embedded
    s|--http \"[\$]any:8101\"|& --app \"\$any:9101\"|
    s|^#APP ||"
fi
embedded="$embedded
  /^#APP /d"

mkdir -p "$directory"
for source in "$(dirname "$0")"/*; do
  file=${source##*/}
  case $file in
    README.md | adapt.sh) continue ;;
    kubernetes.yaml | backup.yaml | restore.yaml | *.sh) rename="s|raft-kv|$resource|g; s|exec $resource |exec $name |" ;;
    *) rename="s|raft-kv|$name|g; s|RAFT_KV_|${variables}_|g" ;;
  esac
  copy=$directory/$(echo "$file" | sed "s|raft-kv|$name|")
  with_own_program "$source" | sed -e "$embedded" -e "$rename" >"$copy"
  echo "$copy"
done
chmod +x "$directory"/*.sh
