# All checks are in .ci/run, so that they are the same on every machine.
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
  run:
    strategy:
      fail-fast: false
      matrix:
        stage: [lint, test, verify, portability, budgets]
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      # The script installs Debian's packages. The image has the Rust version whose clippy the code satisfies.
      image: rust:1.95-bookworm
      # Tests kill processes, whose children need a parent that reaps them.
      options: --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # Some checks ask Git for the list of files, and the checkout belongs to another user.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run ${{ matrix.stage }}
