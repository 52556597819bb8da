# Precedes the commands of the pages. The arguments are the call of the compiler, and PROGRAM is the name of the package.
set -eEu
trap 'echo "failed in line $LINENO: $BASH_COMMAND" >&2' ERR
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
      # Without options, the program ends by itself.
      if [ "$2" != -- ]; then
        "target/debug/$PROGRAM"
        return
      fi
      : > run.log
      "target/debug/$PROGRAM" "${@:3}" >> run.log 2>&1 &
      running=$!
      ;;
    *) return 1 ;;
  esac
}

compile() {
  mkdir -p target/debug
  "${rustc[@]}" src/main.rs --crate-name "$PROGRAM" -Cstrip=symbols "-Cincremental=$1.cache" -o "$@"
}

# Waits until the program of `cargo run` has printed a line with this text. Fails if the program ends before.
await_line() {
  until grep -qF "$1" run.log; do
    kill -0 "$running"
    sleep 0.05
  done
}

# Takes the output that a page states, and the command. The command runs once.
prints() {
  local output
  output=$(eval "$2")
  echo "$2: $output"
  [ "$output" = "$1" ]
}
