# The linters of `make lint`. vet and staticcheck have their own targets, which check all code.
version: "2"
run:
  allow-parallel-runners: true
linters:
  default: none
  enable: [errcheck, errorlint, nilerr, unparam]
  exclusions:
    presets: [std-error-handling]
issues:
  # Only the lines that were added or changed after this commit are reported.
  new-from-rev: 501113e13d5655ff4f2ebe482fe64c9a9b536c35
  max-issues-per-linter: 0
  max-same-issues: 0
