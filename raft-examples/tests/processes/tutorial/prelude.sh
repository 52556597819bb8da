# Precedes the commands of the pages. The arguments are the call of the compiler, and PROGRAM is the name of the package.
set -eu
rustc=("$@")
running=

# Stands in for Cargo. The reader presses Ctrl-C before each call, which stops the program of `cargo run`.
cargo() {
  if [ -n "$running" ]; then
    kill -INT "$running"
    wait "$running"
    running=
  fi
  case $1 in
    new) mkdir -p "$2/src" ;;
    install) ;;
    build) compile "target/debug/$PROGRAM" ;;
    test)
      compile target/debug/tests --test
      target/debug/tests
      ;;
    run)
      compile "target/debug/$PROGRAM"
      "target/debug/$PROGRAM" "${@:3}" >> run.log 2>&1 &
      running=$!
      succeeds curl -sf -o /dev/null 127.0.0.1:8101/admin/health/ready
      ;;
    *) return 1 ;;
  esac
}

compile() {
  mkdir -p target/debug
  "${rustc[@]}" src/main.rs --crate-name "$PROGRAM" -Cstrip=symbols "-Cincremental=$1.cache" -o "$@"
}

# Repeats a command until it succeeds, because a busy machine may delay a timer or an election.
succeeds() {
  local give_up=$((SECONDS + 120))
  until "$@"; do
    [ $SECONDS -lt $give_up ] || return 1
    sleep 0.2
  done
}

knows_both_other_nodes() {
  [[ $(ctl --json status) == *'"joining":[{'*'"node_id":2},{'*'"node_id":3}]'* ]]
}

# Takes the output that a page states, and the command.
prints() { succeeds prints_now "$@"; }

prints_now() {
  local output
  output=$(eval "$2" 2> /dev/null)
  echo "$2: $output"
  [ "$output" = "$1" ]
}
