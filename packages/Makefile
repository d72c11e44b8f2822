# Targets for packages. The top Makefile includes this file, so it shares the variables there, and paths are relative to the top directory.
ifndef ABSOLUTE_TARGET_DIR
$(error Run make in the top directory of the clone)
endif

##@ Packages

# The programs and packages that users install. A package carries dist/klamm, or the program that KLAMM_BIN names.
ALL_PACKAGES := python node java debian image helm
# The Debian package and the image need a Linux program and Debian's tools.
PACKAGES ?= $(filter-out $(if $(filter Darwin,$(shell uname -s)),debian image),$(ALL_PACKAGES))
package = @set -e; for package in $(PACKAGES); do scripts/package-$$package.sh $(1); done

# Makes dist/klamm out of date when TARGET changes.
TARGET_STAMP := $(TARGET_DIR)/dist-for-$(or $(TARGET),host)
$(TARGET_STAMP):
	@mkdir -p $(TARGET_DIR) && rm -f $(TARGET_DIR)/dist-for-* && touch "$@"

DIST_INPUTS := Cargo.toml Cargo.lock rust-toolchain.toml .cargo/config.toml packages/binary/nss.c scripts/package-binary.sh scripts/rocksdb.sh \
  scripts/rocksdb-crc32c.cc
dist/klamm: $(TARGET_STAMP) $(DIST_INPUTS) $(shell find src crates -type f) | setup ## The fully optimized, static binary of the packages and benchmarks
	scripts/package-binary.sh $(ABSOLUTE_TARGET_DIR)

.PHONY: packages
packages: $(if $(KLAMM_BIN),,dist/klamm) ## Everything that users install, into dist/: program, wheel, npm packages, jar, .deb, image, chart. PACKAGES="python node"
	$(call package,build)

IMAGE = $(or $(KLAMM_DIST),dist)/klamm-image
.PHONY: image-multiarch
image-multiarch: ## One image for x86-64 and ARM: dist/klamm-image-multiarch.tar
	$(MAKE) packages PACKAGES=image TARGET=aarch64-unknown-linux-gnu
	cp $(IMAGE).tar $(IMAGE)-linux-aarch64.tar
	$(MAKE) packages PACKAGES=image TARGET=x86_64-unknown-linux-gnu
	cp $(IMAGE).tar $(IMAGE)-linux-x86_64.tar
	python3 -B scripts/multiarch-image.py $(IMAGE)-multiarch.tar $(IMAGE)-linux-{aarch64,x86_64}.tar

.PHONY: lint-packages
lint-packages: ## Linters and type checkers of the packages' languages
	$(call package,lint)

.PHONY: test-packages
test-packages: packages ## Install each package outside the clone and run its main job
	$(call package,test)

# The Go module carries no program, and integration/tests/it/lab.rs tests it. Without its symbols the program packs much faster.
.PHONY: test-packages-debug
test-packages-debug: $(if $(KLAMM_BIN),,test-build) ## test-packages for Python, Node.js and Java with the debug binary, which dist/ has afterwards
	strip -o $(TARGET_DIR)/klamm-stripped $(DEBUG_BIN)
	$(MAKE) test-packages PACKAGES="python node java" KLAMM_BIN=$(ABSOLUTE_TARGET_DIR)/klamm-stripped

.PHONY: test-kubernetes
test-kubernetes: $(if $(KLAMM_BIN),,dist/klamm) ## The Helm chart on a real single-node Kubernetes, under load; needs root. ARGS="…" are pytest's arguments
	KLAMM_BIN=$(call absolute,$(or $(GIVEN_BIN),dist/klamm)) integration/kubernetes/run $(TARGET_DIR)/test-logs $(ARGS)

.PHONY: test-compose
test-compose: $(if $(KLAMM_BIN),,dist/klamm) ## The Compose files of examples/, under podman; needs root
	@scripts/setup-test.sh promtool
	scripts/package-image.sh build
	scripts/package-image.sh examples

.PHONY: test-spring
test-spring: $(if $(KLAMM_BIN),,dist/klamm) ## The jars with Spring Boot 3.3 to 4, in Maven and in Gradle 9.1 or newer. BOOT_VERSIONS="3.5.16"
	scripts/package-java.sh build
	scripts/package-java.sh matrix

AARCH64_PACKAGES = $(filter-out helm,$(PACKAGES))
.PHONY: test-aarch64
test-aarch64: $(if $(PEER),,build) ## Cross-build the packages for ARM and run their program under qemu, in turns with this machine's program or PEER
	$(MAKE) packages TARGET=aarch64-unknown-linux-gnu PACKAGES="$(AARCH64_PACKAGES)"
	PEER=$(call absolute,$(or $(call escape,$(PEER)),$(TARGET_DIR)/release/klamm)) scripts/test-aarch64.sh $(AARCH64_PACKAGES)

.PHONY: test-release
test-release: $(if $(KLAMM_BIN),,test-build) ## Test the GitHub action, and the publishing steps of a release against stand-ins
	KLAMM_BIN=$(DEBUG_BIN) integration/release/run test_action.py test_release.py test_wheel.py

.PHONY: rehearse-release
rehearse-release: $(if $(KLAMM_BIN),,test-build) ## Publish a release to registries on loopback, install it by name and run it; needs root. ARGS="…" are pytest's arguments
	KLAMM_BIN=$(DEBUG_BIN) integration/release/rehearsal/run $(ARGS)
