#!/usr/bin/env bash
# package-java.sh build|lint|test   The jar; see package-common.sh. Warnings of the compiler are errors.
. "$(dirname "$0")/package-common.sh"

need mvn maven default-jdk-headless
maven() { mvn --batch-mode --quiet --no-transfer-progress "$@"; }

build() {
  local platform program
  rm -rf packages/java/target
  programs | while read -r platform program; do
    install -D -m 755 "$program" "packages/java/target/programs/dev/klamm/$platform/klamm"
  done
  maven -f packages/java package
  cp "packages/java/target/klamm-$VERSION.jar" dist/
  echo "dist/klamm-$VERSION.jar"
}

test_package() {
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
  maven install:install-file -Dfile="dist/klamm-$VERSION.jar" -DgroupId=dev.klamm -DartifactId=klamm -Dversion="$version" -Dpackaging=jar
  cp -r packages/java/test/pom.xml packages/java/test/src "$WORK"
  mvn --batch-mode --no-transfer-progress -f "$WORK" -Dklamm.version="$version" -DfailIfNoTests test 2>/dev/null | grep -E 'Tests run|ERROR|WARNING.*java|FAIL|BUILD'
  python3 -B integration/lab/examples.py java "$WORK/src/test/java/ExampleTest.java" \
    mvn --batch-mode --no-transfer-progress -f "$WORK" -Dklamm.version="$version" -Dtest='ExampleTest,PaymentsTest' test
}

main "$@"
