#!/usr/bin/env bash
# package-java.sh build|lint|test|matrix   The jars klamm and klamm-spring; see package-common.sh. Warnings of the compiler are errors.
#   matrix   runs the tests with each supported Spring Boot, in Maven and Gradle. It needs Gradle 9.1 or newer, and takes some minutes.
. "$(dirname "$0")/package-common.sh"
. scripts/example.sh

need_toolchains java
maven() { mvn --batch-mode --quiet --no-transfer-progress "$@"; }

BOOT_VERSIONS="${BOOT_VERSIONS:-3.3.13 3.4.13 3.5.16 4.0.11 4.1.4 4.2.1}"
# A version of its own, so that a klamm in the user's repository stays as it is.
TEST_VERSION="test-$$"

build() {
  local platform program resources=packages/java/target/programs
  rm -rf packages/java/{,spring/}target
  programs | while read -r platform program; do
    mkdir -p "$resources/dev/klamm/$platform"
    install -m 755 "$program" "$resources/dev/klamm/$platform/klamm"
  done
  write_notices "$resources/META-INF/THIRD-PARTY-NOTICES"
  cp LICENSE "$resources/META-INF"
  maven -f packages/java/reactor.xml package
  cp "packages/java/target/klamm-$VERSION.jar" "packages/java/spring/target/klamm-spring-$VERSION.jar" "$DIST"
  printf '%s\n' "$DIST"/klamm{,-spring}"-$VERSION.jar"
}

# install_jar ARTIFACT POM
install_jar() {
  local file="$repository/dev/klamm/$1/$TEST_VERSION/$1-$TEST_VERSION"
  mkdir -p "$(dirname "$file")"
  cp "$DIST/$1-$VERSION.jar" "$file.jar"
  sed "s|^  <version>$VERSION<|  <version>$TEST_VERSION<|" "$2" >"$file.pom"
}

# Puts both jars into Maven's local repository until the script ends.
install_jars() {
  # Not from standard output, where Maven adds codes for colours.
  maven help:evaluate -Dexpression=settings.localRepository -Doutput="$WORK/repository"
  repository="$(cat "$WORK/repository")"
  clean_up() {
    rm -rf "$repository"/dev/klamm/klamm{,-spring}/"$TEST_VERSION"
    rmdir "$repository"/dev/klamm/klamm{,-spring} "$repository/dev/klamm" "$repository/dev" 2>/dev/null || true
  }
  install_jar klamm packages/java/pom.xml
  install_jar klamm-spring packages/java/spring/pom.xml
}

# maven_test PROJECT ARGUMENT…
maven_test() {
  mvn --batch-mode --no-transfer-progress -Dklamm.version="$TEST_VERSION" -DfailIfNoTests test -f "$@" 2>/dev/null |
    grep -E 'Tests run|ERROR|WARNING.*java|FAIL|BUILD'
}

test_package() {
  [ "$(jar --list --file "$DIST/klamm-$VERSION.jar" | grep -cxE 'META-INF/(LICENSE|THIRD-PARTY-NOTICES)')" = 2 ] || fail "the jar lacks a license file"
  install_jars
  cp -r packages/java/test/pom.xml packages/java/test/src "$WORK"
  maven_test "$WORK"
  python3 -B integration/lab/examples.py java "$WORK/src/test/java/ExampleTest.java" \
    mvn --batch-mode --no-transfer-progress -f "$WORK" -Dklamm.version="$TEST_VERSION" -Dtest='ExampleTest,PaymentsTest' test
  grep -qF "<klamm.version>$VERSION<" examples/spring-boot/pom.xml || fail "examples/spring-boot does not use version $VERSION."
  copy_example spring-boot
  maven_test "$WORK/examples/spring-boot" -DargLine=-XX:TieredStopAtLevel=1
}

matrix() {
  local boot project starter
  command -v gradle >/dev/null || fail "gradle is missing: install version 9.1 or newer, such as conda-forge's. Debian's is too old."
  install_jars
  for boot in $BOOT_VERSIONS; do
    project="$WORK/$boot" starter=org.springframework.kafka:spring-kafka
    cp -r packages/java/test "$project"
    # These do not use Spring.
    rm "$project"/src/test/java/dev/klamm/test/{Cluster,Klamm,Lab,Output,Snapshot}Test.java
    if [[ "$boot" != 3.* ]]; then
      starter=org.springframework.boot:spring-boot-starter-kafka
      rm "$project/src/test/java/dev/klamm/test/takeover/ZooKeeperTest.java"
    fi
    local options=(-Dboot.version="$boot" -Dstarter.group="${starter%:*}" -Dstarter.name="${starter#*:}")
    # Their Kafka clients are older than 3.9.1, and so cannot log in with SASL on Java 25.
    [[ "$boot" != 3.[34].* ]] || options+=(-DexcludedGroups=sasl)
    echo "Spring Boot $boot with Maven"
    maven_test "$project" "${options[@]}" -Dlint=none
    echo "Spring Boot $boot with Gradle"
    gradle --no-daemon --quiet --project-dir "$project" "${options[@]}" -Dklamm.version="$TEST_VERSION" -Dklamm.repository="$repository" test
  done
  echo "Spring Boot $boot with Maven, on Apache Kafka"
  KLAMM_ENABLED=false maven_test "$project" "${options[@]}" -Dlint=none -Dtest=BootTest
}

if [ "${1:-}" = matrix ]; then matrix; else main "$@"; fi
