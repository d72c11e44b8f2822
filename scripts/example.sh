# shellcheck shell=bash
# example.sh   Sourced by the tests of examples/, after they have set WORK to a temporary directory.
EXAMPLES="$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)/examples"

# copy_example NAME: copies it out of the checkout, to $WORK/examples/NAME
copy_example() {
  mkdir -p "$WORK/examples"
  cp -RL "$EXAMPLES/$1" "$WORK/examples"
}

# example_commands NAME: prints the shell blocks of its README, and fails if there are none
example_commands() { awk '/^```/ { code = /^```sh$/; next } code' "$EXAMPLES/$1/README.md" | grep .; }

# run_example NAME: runs these commands in a copy. Their checkout has only packages/, and the directory that DIST names as dist/.
run_example() {
  local commands
  commands="$(example_commands "$1")"
  copy_example "$1"
  mkdir -p "$WORK/checkout"
  ln -sfn "$EXAMPLES/../packages" "$WORK/checkout/packages"
  [ -z "${DIST-}" ] || ln -sfn "$DIST" "$WORK/checkout/dist"
  (cd "$WORK/examples/$1" && CHECKOUT="$WORK/checkout" bash -e -o pipefail -c "$commands" </dev/null)
}
