# shellcheck shell=bash
# Sourced by `setup` and `run`, after ../lib.sh. Puts SeaweedFS on the PATH, and sets AZURITE to the folder of Azurite.
# shellcheck source=scripts/apt.sh
source "$HERE/../../../scripts/apt.sh"
# shellcheck source=scripts/conda.sh
source "$HERE/../../../scripts/conda.sh"
conda_programs weed seaweedfs=4.18
# shellcheck disable=SC2034 # for the scripts that source this one
AZURITE="$(cache "azurite-$(checksum "$HERE/package-lock.json")")"
