# apt.sh   Sourced: installs Debian packages, or says in one sentence what to install.

fail() {
  echo "$(basename "$0"): $*" >&2
  exit 1
}

# Prints the command prefix for installing packages: nothing for root, else sudo, which may ask for a password only on a terminal.
# Fails if neither works, and with KLAMM_APT=never.
apt_prefix() {
  [ "${KLAMM_APT-}" != never ] || return 1
  command -v apt-get >/dev/null || return 1
  if [ "$(id -u)" -eq 0 ]; then
    echo "env"
  elif sudo -n true 2>/dev/null ||
    { [ -t 0 ] && command -v sudo >/dev/null && sudo -v -p "Password of %p, to install packages with apt: "; }; then
    echo "sudo -n"
  else
    return 1
  fi
}

install_packages() { # DEBIAN PACKAGE...
  local prefix
  if prefix="$(apt_prefix)"; then
    echo "Installing with apt: $*"
    # An unreachable repository is no error yet, as the installation may succeed without it.
    $prefix apt-get update -qq || echo "apt-get update reported an error; continuing." >&2
    $prefix env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=600 install -y -qq --no-install-recommends "$@" </dev/null >/dev/null ||
      fail "apt could not install: $*. See above; install them yourself, then make again."
  elif command -v apt-get >/dev/null; then
    fail "some packages are missing: run 'sudo apt-get install $*', then make again."
  elif [ "$(uname -s)" = Darwin ]; then
    fail "what Debian calls '$*' is missing: install it with Homebrew (https://brew.sh; Node.js is node, Go is go, a JDK is openjdk), then make again."
  else
    fail "what Debian calls '$*' is missing: install it with this system's package manager (Fedora: g++ is gcc-c++; Arch: gcc), then make again."
  fi
}

# need COMMAND PACKAGE…: installs Debian packages if the command is missing
need() {
  local command="$1"
  shift
  command -v "$command" >/dev/null || install_packages "$@"
}

# has_version MINIMUM COMMAND…: true if the first version number that the command prints is at least the minimum
has_version() {
  local version
  version="$("${@:2}" 2>/dev/null | grep -oE '[0-9]{2,}[0-9.]*|[0-9]\.[0-9.]+' | sed -n 1p)"
  printf '%s\n' "$1" "$version" | sort -V -C
}

# missing_toolchains python|pinned-python|node|go|java…: prints a line, after a line break, for each program that is missing or too old.
# pinned-python is that of .python-version, and needs the clone's root as the working directory.
missing_toolchains() {
  local toolchain version
  for toolchain in "$@"; do
    case "$toolchain" in
      python) has_version 3.14 python3 --version || printf '\n  Python 3.14 or later: https://www.python.org' ;;
      pinned-python)
        version="$(cat .python-version)"
        "python$version" --version >/dev/null 2>&1 ||
          printf '\n  Python %s as python%s, the newest for which all test clients have wheels: https://www.python.org' "$version" "$version"
        ;;
      node) has_version 26 node --version && command -v npm >/dev/null || printf '\n  Node.js 26 or later, with npm: https://nodejs.org' ;;
      go) has_version 1.27 go version || printf '\n  Go 1.27 or later: https://go.dev/dl' ;;
      java)
        has_version 25 javac -version || printf '\n  JDK 25 or later: https://adoptium.net'
        has_version 3.10 mvn --version || printf '\n  Maven 3.10 or later: https://maven.apache.org'
        ;;
      *) fail "there is no check for the toolchain '$toolchain'." ;;
    esac
  done
}

# need_toolchains TOOLCHAIN…: does not install them, as Debian's are too old
need_toolchains() {
  local missing
  missing="$(missing_toolchains "$@")"
  [ -z "$missing" ] || fail "these must be on the PATH:$missing"
}

# Unpacks Debian packages into a folder of the cache. Installed, their servers would start on this machine.
unpack_packages() { # FOLDER PACKAGE...
  local folder="$KLAMM_CACHE/$1" work prefix package
  shift
  [ ! -d "$folder" ] || return 0
  command -v apt-get >/dev/null || fail "these Debian packages are missing: $*. Unpack them into $folder, then make again."
  echo "Fetching into $folder: $*"
  mkdir -p "$KLAMM_CACHE"
  work="$(mktemp -d "$folder.XXXXXX")"
  chmod 755 "$work"
  if ! (cd "$work" && apt-get download -qq "$@") 2>/dev/null; then
    prefix="$(apt_prefix)" || fail "apt does not know these packages: run 'sudo apt-get update', then make again: $*"
    $prefix apt-get update -qq || true
    (cd "$work" && apt-get download -qq "$@") || fail "apt could not fetch: $*. See above."
  fi
  for package in "$work"/*.deb; do dpkg-deb --extract "$package" "$work/root"; done
  # Another `make` may have been faster.
  mv -T "$work/root" "$folder" 2>/dev/null || [ -d "$folder" ] || fail "cannot create $folder."
  rm -rf "$work"
}
