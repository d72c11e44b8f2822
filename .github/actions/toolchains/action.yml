name: Install the toolchains
description: Installs the versions of Node.js, Go, Java, Maven and Python that the packages require. Those of Debian 12 are too old.
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v7
      with:
        node-version: 26
    - uses: actions/setup-go@v7
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-java@v6
      with:
        distribution: temurin
        java-version: 25
    - run: |
        maven=apache-maven-3.10.3
        curl -fsSL "https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/${maven##*-}/$maven-bin.tar.gz" | tar -xzf - -C "$RUNNER_TEMP"
        echo "$RUNNER_TEMP/$maven/bin" >>"$GITHUB_PATH"
      shell: bash
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    # The builds of setup-python need the runner's glibc, which a container may lack. The environment's other programs stay off the PATH.
    - run: |
        micromamba create --quiet --yes --prefix "$RUNNER_TEMP/python" --override-channels --channel conda-forge "python=$(cat .python-version)"
        mkdir "$RUNNER_TEMP/python/path"
        ln -s ../bin/python3 "../bin/python$(cat .python-version)" "$RUNNER_TEMP/python/path"
        echo "$RUNNER_TEMP/python/path" >>"$GITHUB_PATH"
      shell: bash
