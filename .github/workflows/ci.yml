name: ci
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "0 2 * * *" # the nightly run, at full size and with the long suites
permissions:
  contents: read
env:
  SIZE: ${{ github.event_name == 'schedule' && 'full' || '' }}
jobs:
  parts:
    runs-on: ubuntu-24.04
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        run: echo "names=$(bash .ci/run list ${SIZE:+"$SIZE"} | jq -Rnc '[inputs]')" >>"$GITHUB_OUTPUT"
  part:
    name: ${{ matrix.name }}
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        name: ${{ fromJSON(needs.parts.outputs.names) }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ github.event_name == 'schedule' && 360 || 90 }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the tests build earlier releases from their commits
      - uses: actions/setup-go@v7
        with: # the newest patch release; go.mod names only the oldest that works
          go-version: "1.27"
          check-latest: true
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      - uses: mamba-org/setup-micromamba@v3 # .ci/run then installs programs instead of compiling them
      - run: bash .ci/run ${SIZE:+"$SIZE"} ${{ matrix.name }}
  vulnerabilities:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with: # the newest patch release; go.mod names only the oldest that works
          go-version: "1.27"
          check-latest: true
      - run: make vulncheck
  ci: # sums up all jobs, so that branch protection needs to require only this check
    if: always()
    needs: [part, vulnerabilities]
    runs-on: ubuntu-24.04
    steps:
      - run: test "${{ needs.part.result }} ${{ needs.vulnerabilities.result }}" = "success success"
