name: Release
on:
  push:
    tags: ["v*"]
permissions: {}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions: {contents: read}
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: actions/setup-go@v6
        with: {go-version: 1.27.x, check-latest: true, cache: false}
      - run: sudo env "PATH=$PATH" CI=true make test

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions: {contents: read}
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: actions/setup-go@v6
        with: {go-version: 1.27.x, check-latest: true, cache: false}
      - name: Build, and sign the rpms if the repository has a key
        env: {SECRET_KEY: "${{ secrets.RPM_KEY }}", RPM_PASSPHRASE: "${{ secrets.RPM_PASSPHRASE }}"}
        run: |
          if [ -n "$SECRET_KEY" ]; then
            export RPM_KEY=$RUNNER_TEMP/secret.asc
            printenv SECRET_KEY >"$RPM_KEY"
            gpg --batch --import "$RPM_KEY"
            mkdir -p bin/packages
            gpg --armor --export >bin/packages/ipvs-ha.asc
          fi
          make check-tag package TAG="$GITHUB_REF_NAME" HOMEPAGE="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - uses: actions/upload-artifact@v6
        with: {name: packages, path: bin/packages, if-no-files-found: error}

  install:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/download-artifact@v7
        with: {name: packages}
      - run: sha256sum --check SHA256SUMS
      - name: Install the deb, and start the agent
        run: |
          sudo apt-get install -y ./ipvs-ha_*_amd64.deb
          ipvs-ha version | grep -F "${GITHUB_REF_NAME#v}"
          sudo ipvs-ha setup --yes --others none
          sudo systemctl start ipvs-ha
          sudo ipvs-ha status
          sudo apt-get purge -y ipvs-ha
      - name: Install the rpm
        run: |
          for release in 9 10; do
            docker run --rm -v "$PWD:/packages:ro" -w /packages -e GITHUB_REF_NAME "almalinux:$release" sh -ec '
              signed=0
              if [ -f ipvs-ha.asc ]; then rpm --import ipvs-ha.asc; signed=1; fi
              dnf install -y --setopt=localpkg_gpgcheck=$signed ./ipvs-ha-*.x86_64.rpm
              ipvs-ha version | grep -F "${GITHUB_REF_NAME#v}"
              id ipvs-ha
              rpm --erase ipvs-ha'
          done

  # Only this job may write, and it runs no code of the repository or its modules.
  publish:
    needs: [test, install]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions: {contents: write}
    steps:
      - uses: actions/download-artifact@v7
        with: {name: packages}
      - run: >-
          gh release create "$GITHUB_REF_NAME" ./* --repo "$GITHUB_REPOSITORY" --verify-tag
          --prerelease=${{ contains(github.ref_name, '-') }}
          --notes "See $GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md"
        env: {GH_TOKEN: "${{ github.token }}"}
