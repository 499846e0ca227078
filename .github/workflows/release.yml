# For a tag such as v0.11.0, runs scripts/release and attaches its output to a draft release. See docs/releasing.md.
name: Release

on:
  push:
    tags: ['v[0-9]*']

permissions:
  contents: write

jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false

      - name: Check the tag
        run: |
          if [ "$GITHUB_REF_NAME" != "v$(cat RELEASE)" ]; then
            echo "The tag is $GITHUB_REF_NAME, but the file RELEASE has $(cat RELEASE)." >&2
            exit 1
          fi

      - name: Free disk space
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet

      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"

      - name: Install Rust
        run: |
          rustup toolchain install 1.100 --profile=minimal --no-self-update
          rustup default 1.100

      - name: Download the packages of the previous release, for rollbacks
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          tags=$(gh release list --exclude-drafts --exclude-pre-releases --limit=1 --json=tagName --jq='.[].tagName')
          for tag in $tags; do
            assets=$(gh release view "$tag" --json=assets --jq='.assets[].name')
            if grep -q '\.deb$' <<<"$assets"; then
              gh release download "$tag" --pattern='*.deb' --dir="$RUNNER_TEMP/previous"
            fi
          done

      - name: Build
        env:
          KEY: ${{ secrets.RELEASE_KEY }}
          PASSPHRASE: ${{ secrets.RELEASE_KEY_PASSPHRASE }}
          ARCHITECTURES: ${{ vars.RELEASE_ARCHITECTURES || 'x86_64' }}
        run: |
          secrets=$(mktemp -d)
          trap 'rm -rf "$secrets"' EXIT
          printf '%s\n' "${KEY:?Set the secret RELEASE_KEY}" >"$secrets/key"
          printf '%s\n' "$PASSPHRASE" >"$secrets/passphrase"
          options=(--key="$secrets/key" --passphrase-file="$secrets/passphrase" --architectures="$ARCHITECTURES")
          if [ -d "$RUNNER_TEMP/previous" ]; then options+=(--previous="$RUNNER_TEMP/previous"); fi
          sudo env "PATH=$PATH" "RUSTUP_HOME=$(rustup show home)" scripts/release "${options[@]}"

      - name: Create a draft release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          tar -C target/publish -cf "$RUNNER_TEMP/apt-repository.tar" apt
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title="Mesos in Rust $(cat RELEASE)" \
            --notes="See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md)." \
            target/publish/{mesos*,SHA256SUMS*,build-info.txt} "$RUNNER_TEMP/apt-repository.tar"
