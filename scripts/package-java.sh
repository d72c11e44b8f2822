#!/usr/bin/env bash
# package-java.sh build|lint|test   The jar; see package-common.sh. Warnings of the compiler are errors.
. "$(dirname "$0")/package-common.sh"

need mvn maven default-jdk-headless
maven() { mvn --batch-mode --quiet --no-transfer-progress "$@"; }

build() {
  local platform program resources=packages/java/target/programs
  rm -rf packages/java/target
  programs | while read -r platform program; do
    mkdir -p "$resources/dev/klamm/$platform"
    install -m 755 "$program" "$resources/dev/klamm/$platform/klamm"
  done
  write_notices "$resources/META-INF/THIRD-PARTY-NOTICES"
  cp LICENSE "$resources/META-INF"
  maven -f packages/java package
  cp "packages/java/target/klamm-$VERSION.jar" "$DIST"
  echo "$DIST/klamm-$VERSION.jar"
}

test_package() {
  [ "$(jar --list --file "$DIST/klamm-$VERSION.jar" | grep -cxE 'META-INF/(LICENSE|THIRD-PARTY-NOTICES)')" = 2 ] || fail "the jar lacks a license file"
  # A version of its own, so that a klamm in the user's repository stays as it is.
  local version="test-$$"
  # Not from standard output, where Maven adds codes for colours.
  maven help:evaluate -Dexpression=settings.localRepository -Doutput="$WORK/repository"
  repository="$(cat "$WORK/repository")"
  installed="$repository/dev/klamm/klamm"
  clean_up() {
    rm -rf "$installed/test-$$" "$installed/maven-metadata-local.xml"
    rmdir "$installed" "$repository/dev/klamm" "$repository/dev" 2>/dev/null || true
  }
  maven install:install-file -Dfile="$DIST/klamm-$VERSION.jar" -DgroupId=dev.klamm -DartifactId=klamm -Dversion="$version" -Dpackaging=jar
  cp -r packages/java/test/pom.xml packages/java/test/src "$WORK"
  mvn --batch-mode --no-transfer-progress -f "$WORK" -Dklamm.version="$version" -DfailIfNoTests test 2>/dev/null | grep -E 'Tests run|ERROR|WARNING.*java|FAIL|BUILD'
  python3 -B integration/lab/examples.py java "$WORK/src/test/java/ExampleTest.java" \
    mvn --batch-mode --no-transfer-progress -f "$WORK" -Dklamm.version="$version" -Dtest='ExampleTest,PaymentsTest' test
}

main "$@"
