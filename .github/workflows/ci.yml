name: ci
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "0 2 * * *" # with the long campaigns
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
      - uses: actions/checkout@v4
      - id: list
        run: echo "names=$(bash .ci/run list $SIZE | jq -Rnc '[inputs]')" >>"$GITHUB_OUTPUT"
  part:
    name: ${{ matrix.name }}
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        name: ${{ fromJSON(needs.parts.outputs.names) }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ github.event_name == 'schedule' && 90 || 40 }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the releases are built from their commits
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - uses: mamba-org/setup-micromamba@v3 # for mc and restic
      - run: bash .ci/run $SIZE ${{ matrix.name }}
  ci: # the one check that a branch rule requires
    if: always()
    needs: part
    runs-on: ubuntu-24.04
    steps:
      - run: test "${{ needs.part.result }}" = success
