# A tag vX.Y.Z publishes packages, images and the chart. A start by hand builds and tries them, and
# publishes nothing. The work is done by packaging/release.sh (docs/internals/releasing.md).
name: release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
  workflow_dispatch:

permissions:
  contents: read

concurrency: release-${{ github.ref }}

jobs:
  packages:
    strategy:
      fail-fast: false
      matrix:
        system: ["debian:12", "debian:13", "ubuntu:24.04"]
        architecture: [amd64, arm64]
    runs-on: ${{ matrix.architecture == 'arm64' && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    timeout-minutes: 180
    env:
      SYSTEM: ${{ matrix.system }}
      DEBFULLNAME: ${{ github.repository_owner }}
      DEBEMAIL: ${{ github.repository_owner }}@users.noreply.github.com
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Compare the tag with the sources
        if: github.event_name == 'push'
        run: packaging/release.sh check "$GITHUB_REF_NAME"
      - name: Build and test
        run: |
          SOURCE_DATE_EPOCH="$(git log -1 --format=%ct)"
          export SOURCE_DATE_EPOCH
          docker run --rm --volume "$PWD:/asterias" --env DEBFULLNAME --env DEBEMAIL \
            --env SOURCE_DATE_EPOCH "$SYSTEM" /asterias/packaging/release.sh build
      - name: Try the package on a system without a compiler
        run: |
          docker run --rm --init --volume "$PWD:/asterias:ro" "$SYSTEM" sh -ec \
            '/asterias/packaging/release.sh install; /asterias/packaging/release.sh try'
      - uses: actions/upload-artifact@v6
        with:
          name: package-${{ strategy.job-index }}
          path: build/dist/*.deb
          if-no-files-found: error

  images:
    needs: packages
    strategy:
      matrix:
        architecture: [amd64, arm64]
    runs-on: ${{ matrix.architecture == 'arm64' && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          pattern: package-*
          merge-multiple: true
          path: build/dist
      - name: Allow the user namespaces that the sandbox of PostgreSQL needs
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: packaging/release.sh images
      - uses: actions/upload-artifact@v6
        with:
          name: images-${{ matrix.architecture }}
          path: build/dist/images-*.tar
          if-no-files-found: error
          retention-days: 7

  publish:
    if: github.event_name == 'push'
    needs: images
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          merge-multiple: true
          path: build/dist
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          packaging/release.sh publish "ghcr.io/${GH_REPO,,}"
