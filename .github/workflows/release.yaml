name: Release
on:
  push:
    tags: ["v*"]
permissions: {}

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions: {contents: read}
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: actions/setup-go@v6
        with: {go-version: 1.26.x, check-latest: true, cache: false}
      - run: make check-tag package TAG="$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v6
        with: {name: packages, path: bin/packages, if-no-files-found: error}

  # Only this job may write, and it runs no code of the repository or its modules.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions: {contents: write}
    steps:
      - uses: actions/download-artifact@v7
        with: {name: packages}
      - run: >-
          gh release create "$GITHUB_REF_NAME" ./* --repo "$GITHUB_REPOSITORY" --verify-tag
          --notes "See $GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md"
        env: {GH_TOKEN: "${{ github.token }}"}
