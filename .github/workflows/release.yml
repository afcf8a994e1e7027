# Builds and publishes the release files for a tag. See docs/internals/releasing.md.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - uses: mamba-org/setup-micromamba@v2
        with:
          environment-name: audit
          create-args: osv-scanner=2.2
      - run: micromamba run --name audit make audit

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: python:3.15-bookworm
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/toolchains
      - name: Compare the tag with the version
        run: |
          version=$(PYTHONPATH=src python3 -Bc 'import supvisors; print(supvisors.__version__)')
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "The tag is $GITHUB_REF_NAME, but src/supvisors/__init__.py has the version $version." \
              "Correct one of them, and push the tag again." >&2
            exit 1
          fi
      - run: apt-get update && apt-get install --yes python3-venv
      - run: make dist
      - uses: actions/upload-artifact@v4
        with:
          name: dist
          path: dist/
          if-no-files-found: error

  # Only this job may write to the repository. It runs none of the downloaded build tools.
  publish:
    needs: [audit, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: dist
      - run: sha256sum --check SHA256SUMS
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          NOTES: >-
            See [the changelog](${{ github.server_url }}/${{ github.repository }}/blob/${{ github.ref_name }}/CHANGELOG.md).
            The Debian package is for Debian 12. On Debian 13, build it with `make deb`.
            Verify your downloads with `sha256sum --check --ignore-missing SHA256SUMS`.
        run: |
          case $GITHUB_REF_NAME in
            v*[a-z]*) prerelease=true ;;
            *) prerelease=false ;;
          esac
          gh release create "$GITHUB_REF_NAME" --verify-tag --prerelease="$prerelease" --notes "$NOTES" ./*
