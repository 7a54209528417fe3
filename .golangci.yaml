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
  new-from-rev: 93b6db1c93ef62560139f960059ea1defde89f9c
  max-issues-per-linter: 0
  max-same-issues: 0
