# Runs .ci/run. The variable CI_RUNNER selects another runner, which must be disposable: the tests run as root.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ${{ vars.CI_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with:
          # Tests read earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false

      - name: Free disk space
        if: runner.environment == 'github-hosted'
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet

      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"

      - name: Install Rust, and micromamba for the Python 2.7 of Apache Mesos
        run: |
          rustup toolchain install 1.100 --profile=default --no-self-update
          rustup default 1.100
          micromamba=$(scripts/packaging/micromamba)
          dirname "$micromamba" >>"$GITHUB_PATH"

      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false

      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "25"

      - uses: actions/setup-node@v6
        with:
          node-version: "26"

      - name: Install Maven and GCC
        env:
          MAVEN: 3.10.3
        run: |
          curl -fsSL "https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/$MAVEN/apache-maven-$MAVEN-bin.tar.gz" |
            sudo tar -xzC /opt
          echo "/opt/apache-maven-$MAVEN/bin" >>"$GITHUB_PATH"

          sudo add-apt-repository --yes ppa:ubuntu-toolchain-r/test
          sudo apt-get install --yes g++-16
          for name in gcc g++; do sudo ln -sf "/usr/bin/$name-16" "/usr/local/bin/$name"; done

      # Some third-party frameworks need it.
      - uses: actions/setup-python@v6
        id: old-python
        with:
          python-version: "3.10"
          update-environment: false

      - name: Test
        run: |
          # Tasks of other users run programs from the checkout.
          chmod o+x "$HOME"
          sudo env "PATH=$PATH" "RUSTUP_HOME=$(rustup show home)" CI=true \
            "PYTHON310=${{ steps.old-python.outputs.python-path }}" .ci/run

      - uses: actions/upload-artifact@v6
        if: failure()
        with:
          name: test-logs
          include-hidden-files: true
          path: |
            .cache/test*/*.log
            .cache/test*/*/report.txt
