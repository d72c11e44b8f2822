#!/usr/bin/env bash
# release.sh STEP   The steps of a release, which release.yml calls. Each can be repeated. The files are in KLAMM_DIST (default: dist/release).
#   build    builds the program and the packages of TARGET, and tests the program; KLAMM_BIN names a program that is built already
#   files    adds the packages for all platforms and SHA256SUMS, and publishes the GitHub release with `gh`
#   go       tags the Go module in the remote `origin`
#   image    pushes the multi-architecture image with `skopeo`, after `files`
# GITHUB_REPOSITORY is OWNER/NAME. IMAGE_REPOSITORY defaults to ghcr.io/OWNER/NAME.
export KLAMM_DIST="${KLAMM_DIST:-dist/release}"
prebuilt="${KLAMM_BIN-}"
. "$(dirname "$0")/package-common.sh"

TAG="v$VERSION"
PLATFORMS="linux-x86_64 linux-aarch64 macos-aarch64 macos-x86_64"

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
  need skopeo skopeo
  python3 -B scripts/multiarch-image.py "$WORK/image.tar" "${archives[@]}"
  if [ "${#archives[@]}" -lt 2 ]; then
    echo "::warning::The image lacks an architecture, so it only gets the tag $VERSION."
  elif is_latest; then
    # Modules of Testcontainers read from the tag 8.0.0 which version of cp-kafka the image is compatible with.
    tags="$tags latest 8.0.0"
  fi
  for tag in $tags; do skopeo copy --all --preserve-digests --retry-times 3 "oci-archive:$WORK/image.tar" "docker://$IMAGE_REPOSITORY:$tag"; done
}

[[ "$VERSION" =~ ^[0-9]+\.[0-9]+\.[0-9]+(-(alpha|beta|rc)\.[0-9]+)?$ ]] ||
  fail "not all packages can express the version $VERSION: use 1.2.3, or add -alpha.N, -beta.N or -rc.N."
[ "${GITHUB_REF_TYPE-}" != tag ] || [ "$GITHUB_REF_NAME" = "$TAG" ] || fail "the tag is $GITHUB_REF_NAME, but Cargo.toml has the version $VERSION."
case "${1-}" in
  build) step_build ;;
  files | go | image)
    [ -n "${GITHUB_REPOSITORY-}" ] || fail "set GITHUB_REPOSITORY to OWNER/NAME."
    export GH_REPO="$GITHUB_REPOSITORY"
    export IMAGE_REPOSITORY="${IMAGE_REPOSITORY:-ghcr.io/$(echo "$GITHUB_REPOSITORY" | tr '[:upper:]' '[:lower:]')}"
    "step_$1"
    ;;
  *) fail "say build, files, go or image." ;;
esac
