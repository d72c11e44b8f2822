#!/usr/bin/env bash
# release.sh STEP   The steps of a release, which release.yml calls. Each can be repeated. The files are in KLAMM_DIST (default: dist/release).
#   check    refuses a missing setting or secret, and tries the credentials; uploads nothing
#   build    builds the program and the packages of TARGET, and tests the program; KLAMM_BIN names a program that is built already
#   files    adds the packages for all platforms and SHA256SUMS, and publishes the GitHub release with `gh`
#   go       tags the Go module in the remote `origin`
#   image    pushes the multi-architecture image with `skopeo`, after `files`
#   pypi, npm, maven   upload what that registry lacks, after `files` has all platforms
# The settings are in release.conf, and the secrets in the environment. GITHUB_REPOSITORY is OWNER/NAME.
export KLAMM_DIST="${KLAMM_DIST:-dist/release}"
prebuilt="${KLAMM_BIN-}"
. "$(dirname "$0")/package-common.sh"

TAG="v$VERSION"
PLATFORMS="linux-x86_64 linux-aarch64 macos-aarch64 macos-x86_64"

ALL_REGISTRIES="pypi npm maven image"

is_chosen() { [[ " $REGISTRIES " = *" $1 "* ]]; }

is_prerelease() { [[ "$VERSION" = *-* ]]; }

# False for a pre-release, and for a patch of an older version.
is_latest() {
  ! is_prerelease || return 1
  gh release list --exclude-drafts --exclude-pre-releases --limit 1000 --json tagName --jq '.[].tagName' >"$WORK/tags" ||
    fail "cannot list the releases."
  [ "$(echo "$TAG" | cat - "$WORK/tags" | sort -V | tail -n 1)" = "$TAG" ]
}

step_build() {
  local packages=python package
  [[ "$PLATFORM" = macos-* ]] || packages="python debian image"
  [ -n "$prebuilt" ] || make dist/klamm TARGET="$TARGET"
  # Nothing reaches DIST if a test fails.
  export KLAMM_BIN="$PROGRAM" KLAMM_DIST="$WORK/dist"
  for package in $packages; do "scripts/package-$package.sh" build; done
  if [ "$TARGET" = "$HOST_TARGET" ]; then
    scripts/package-python.sh test
    [[ "$PLATFORM" = macos-* ]] || scripts/smoke.sh "$PROGRAM"
  elif [ "$PLATFORM" = linux-aarch64 ]; then
    # shellcheck disable=SC2086 # a list
    scripts/test-aarch64.sh $packages
  else
    fail "a program for $TARGET cannot be tested on $HOST_TARGET."
  fi
  [ ! -f "$KLAMM_DIST/klamm-image.tar" ] || mv "$KLAMM_DIST/klamm-image.tar" "$KLAMM_DIST/klamm-image-$PLATFORM.tar"
  mkdir -p "$DIST"
  cp "$KLAMM_DIST"/* "$DIST"
  cp "$PROGRAM" "$DIST/klamm-$PLATFORM"
}

# Downloads the files of earlier runs, and copies them over those in DIST.
download_published() {
  mkdir "$WORK/published"
  gh release view "$TAG" --json assets --jq '.assets[].name' >"$WORK/assets"
  grep -q . "$WORK/assets" || return 0
  gh release download "$TAG" --dir "$WORK/published"
  cp "$WORK/published"/* "$DIST"
}

# Builds the packages that hold or name the programs of all platforms.
assemble() {
  local platform first="" package
  for platform in $PLATFORMS; do
    [ -f "$DIST/klamm-$platform" ] || continue
    # Artifacts and downloads lose the mode of their files.
    chmod +x "$DIST/klamm-$platform"
    first="${first:-$platform}"
  done
  for package in node java helm; do
    TARGET="${first#*-}-$(echo "${first%-*}" | sed 's/linux/unknown-linux-gnu/; s/macos/apple-darwin/')" KLAMM_BIN="$DIST/klamm-$first" \
      "scripts/package-$package.sh" build
  done
  cp LICENSE "$DIST"
  write_notices "$DIST/THIRD-PARTY-NOTICES"
}

write_checksums() {
  rm -f "$DIST/SHA256SUMS"
  (cd "$DIST" && LC_ALL=C && sha256sum -- *) >"$WORK/SHA256SUMS"
  mv "$WORK/SHA256SUMS" "$DIST"
}

# Published programs and their packages never change, even if a repeated build differs. A repeated run adds what is missing.
step_files() {
  local platform file found=""
  for platform in $PLATFORMS; do [ ! -f "$DIST/klamm-$platform" ] || found=yes; done
  [ -n "$found" ] || fail "$DIST has no program: no platform was built."
  # Drafts may share a tag, so a failed request must not be taken for a missing release.
  gh release list --limit 1000 --json tagName --jq '.[].tagName' >"$WORK/tags"
  grep -qxF "$TAG" "$WORK/tags" || gh release create "$TAG" --draft --verify-tag --generate-notes --title "klamm $VERSION"
  download_published
  write_checksums
  # SHA256SUMS is uploaded last, so it matches only after a complete run with the same platforms.
  if ! cmp -s "$DIST/SHA256SUMS" "$WORK/published/SHA256SUMS" || ! (cd "$WORK/published" && sha256sum --check --status SHA256SUMS); then
    assemble
    write_checksums
    for file in "$DIST"/*; do
      [ "$file" = "$DIST/SHA256SUMS" ] || cmp -s "$file" "$WORK/published/${file##*/}" || gh release upload "$TAG" "$file" --clobber
    done
    gh release upload "$TAG" "$DIST/SHA256SUMS" --clobber
  fi
  local prerelease=false latest=false
  ! is_prerelease || prerelease=true
  ! is_latest || latest=true
  gh release edit "$TAG" --draft=false --prerelease="$prerelease" --latest="$latest"
  for platform in $PLATFORMS; do
    [ -f "$DIST/klamm-$platform" ] || echo "::warning::The release has no files for $platform. Repeat its failed job to add them."
  done
}

# Go finds a module in a subdirectory by a tag with that prefix. git refuses to move a tag that names another commit.
step_go() { git push origin "$(git rev-parse "refs/tags/$TAG^{commit}"):refs/tags/packages/go/$TAG"; }

step_image() {
  local archives=("$DIST"/klamm-image-linux-*.tar) tags="$VERSION" tag
  if [ ! -f "${archives[0]}" ]; then
    echo "::warning::The release has no image, as no build for Linux succeeded."
    return
  fi
  log_in_for_image
  python3 -B scripts/multiarch-image.py "$WORK/image.tar" "${archives[@]}"
  if [ "${#archives[@]}" -lt 2 ]; then
    echo "::warning::The image lacks an architecture, so it only gets the tag $VERSION."
  elif is_latest; then
    # Modules of Testcontainers read from the tag 8.0.0 which version of cp-kafka the image is compatible with.
    tags="$tags latest 8.0.0"
  fi
  for tag in $tags; do skopeo copy --all --preserve-digests --retry-times 3 "oci-archive:$WORK/image.tar" "docker://$IMAGE_REPOSITORY:$tag"; done
}

log_in_for_image() {
  need skopeo skopeo
  export REGISTRY_AUTH_FILE="$WORK/auth.json"
  printf %s "$IMAGE_PASSWORD" | skopeo login --username "$IMAGE_USERNAME" --password-stdin "${IMAGE_REPOSITORY%%/*}" ||
    fail "cannot log in to ${IMAGE_REPOSITORY%%/*}, see above. Check IMAGE_USERNAME and IMAGE_PASSWORD."
}

need_twine() {
  local environment
  environment="${KLAMM_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/klamm}/twine-$(cksum <scripts/release-requirements.txt | cut -d ' ' -f 1)"
  if [ ! -f "$environment/.complete" ]; then
    need_toolchains python
    python3 -m venv "$environment"
    "$environment/bin/pip" install -q --disable-pip-version-check --only-binary :all: -r scripts/release-requirements.txt
    touch "$environment/.complete"
  fi
  PATH="$environment/bin:$PATH"
}

# publish check|upload pypi|npm|maven
publish() {
  case "$2" in
    pypi) need_twine ;;
    npm) need_toolchains node ;;
    maven) need gpg gnupg && need_toolchains java ;;
  esac
  export VERSION DIST WORK MAVEN_GROUP PYPI_UPLOAD_URL PYPI_INDEX_URL NPM_REGISTRY_URL MAVEN_PORTAL_URL
  python3 -B -u scripts/publish.py "$@"
}

# These registries never replace a version, and their packages name all platforms. So they get only the files of a complete release.
step_upload() {
  local platform
  (cd "$DIST" && sha256sum --check --quiet SHA256SUMS) ||
    fail "$DIST does not have the files of the release: run the step 'files', or 'gh release download $TAG --dir $DIST'."
  for platform in $PLATFORMS; do
    grep -q " klamm-$platform\$" "$DIST/SHA256SUMS" || fail "$1 gets nothing while the release lacks $platform: repeat its failed job."
  done
  publish upload "$1"
}

# lacking KIND NAME…: prints a line for each of these variables that is empty
lacking() {
  local kind="$1" name
  shift
  for name in "$@"; do [ -n "${!name-}" ] || echo "  $kind $name"; done
}

# Prints what a registry, or the release as a whole, still needs.
requirements() {
  local setting="in scripts/release.conf, the setting" secret="for $1, the secret"
  case "$1" in
    release) lacking "$setting" OWNER_NAME OWNER_EMAIL REPOSITORY_URL ;;
    pypi) lacking "$setting" PYPI_UPLOAD_URL PYPI_INDEX_URL && lacking "$secret" PYPI_TOKEN ;;
    npm)
      lacking "$setting" NPM_REGISTRY_URL
      # GitHub sets this variable in a job that may prove its identity.
      [[ "$NPM_TRUSTED_PUBLISHING" = yes && -n "${ACTIONS_ID_TOKEN_REQUEST_URL-}" ]] || lacking "$secret" NPM_TOKEN
      ;;
    maven)
      requirements release
      lacking "$setting" MAVEN_GROUP MAVEN_PORTAL_URL
      lacking "$secret" MAVEN_USERNAME MAVEN_PASSWORD MAVEN_SIGNING_KEY
      ;;
    image) lacking "$setting" IMAGE_REPOSITORY && lacking "$secret" IMAGE_USERNAME IMAGE_PASSWORD ;;
  esac
}

require() {
  local part lines
  lines="$(for part in "$@"; do requirements "$part"; done | sort -u)"
  [ -z "$lines" ] || fail "these are missing:"$'\n'"$lines"$'\n'"Add them (integration/release/README.md), or remove a registry from REGISTRIES."
}

left_out() { echo "::notice::$1 is left out of this release, as REGISTRIES in scripts/release.conf does not name it."; }

step_check() {
  local registry
  # shellcheck disable=SC2086 # a list
  require release $REGISTRIES
  check_versions
  for registry in $ALL_REGISTRIES; do
    if ! is_chosen "$registry"; then
      left_out "$registry"
    elif [ "$registry" = image ]; then
      log_in_for_image
    else
      publish check "$registry"
    fi
  done
}

check_settings() {
  local registry
  for registry in $REGISTRIES; do
    [[ " $ALL_REGISTRIES " = *" $registry "* ]] || fail "REGISTRIES in scripts/release.conf has '$registry': choose among $ALL_REGISTRIES."
  done
  [[ "$NPM_TRUSTED_PUBLISHING" =~ ^(yes|no)$ ]] || fail "NPM_TRUSTED_PUBLISHING in scripts/release.conf must be yes or no."
  [[ "$OWNER_EMAIL" =~ ^([^\ @\<\>]+@[^\ @\<\>]+)?$ ]] || fail "OWNER_EMAIL in scripts/release.conf must be a plain address, as in name@host."
  [[ "$MAVEN_GROUP" =~ ^([A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)+)?$ ]] || fail "MAVEN_GROUP in scripts/release.conf must be a namespace such as io.github.ACCOUNT."
  [[ "$REPOSITORY_URL" =~ ^(https?://.+)?$ && "$REPOSITORY_URL" != *.git ]] ||
    fail "REPOSITORY_URL in scripts/release.conf must be the repository's web page, with https:// and without .git."
  # Docker Hub is implied by a name without a host, for which the login would go elsewhere.
  [[ "$IMAGE_REPOSITORY" =~ ^([^/]*[.:][^/]*/[a-z0-9._/-]+)?$ ]] || ! is_chosen image ||
    fail "IMAGE_REPOSITORY in scripts/release.conf must be HOST/NAME in lower case, without a tag."
}

derive_image_settings() {
  [ -z "${GITHUB_REPOSITORY-}" ] || IMAGE_REPOSITORY="${IMAGE_REPOSITORY:-ghcr.io/$(echo "$GITHUB_REPOSITORY" | tr '[:upper:]' '[:lower:]')}"
  export IMAGE_REPOSITORY
  # The workflow's token goes to no other registry.
  if [[ "$IMAGE_REPOSITORY" = ghcr.io/* && -z "${IMAGE_USERNAME-}${IMAGE_PASSWORD-}" ]]; then
    IMAGE_USERNAME="${GITHUB_ACTOR-}" IMAGE_PASSWORD="${GH_TOKEN-}"
  fi
}

need_github() { export GH_REPO="${GITHUB_REPOSITORY:?set it to OWNER/NAME}"; }

[[ "$VERSION" =~ ^[0-9]+\.[0-9]+\.[0-9]+(-(alpha|beta|rc)\.[0-9]+)?$ ]] ||
  fail "not all packages can express the version $VERSION: use 1.2.3, or add -alpha.N, -beta.N or -rc.N."
[ "${GITHUB_REF_TYPE-}" != tag ] || [ "$GITHUB_REF_NAME" = "$TAG" ] || fail "the tag is $GITHUB_REF_NAME, but Cargo.toml has the version $VERSION."
check_settings
! is_chosen image || derive_image_settings
case "${1-}" in
  check | build | go) "step_$1" ;;
  files)
    need_github
    step_files
    ;;
  pypi | npm | maven | image)
    if ! is_chosen "$1"; then
      left_out "$1"
    elif [ "$1" = image ]; then
      require image
      need_github
      step_image
    else
      require "$1"
      step_upload "$1"
    fi
    ;;
  *) fail "say check, build, files, image, pypi, npm, maven or go." ;;
esac
