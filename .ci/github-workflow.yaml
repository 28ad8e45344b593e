# GitHub runs this workflow once it is copied to .github/workflows/ci.yaml. Add !.github to .dockerignore with it.
# It passes actionlint, but has not run on a hosted runner.
name: CI
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '0 2 * * *'
permissions:
  contents: read
jobs:
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the step "released" builds earlier commits
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: '1.27'
      - uses: actions/setup-node@v6
        with:
          node-version: '26'
      # The runner's user is not root, so the last lines list the checks that were skipped.
      - run: .ci/run
      - run: .ci/run soak release
        if: github.event_name == 'schedule'
