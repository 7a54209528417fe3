#!/bin/sh
# Prints the version of this source tree: its tag, or else a prerelease of NEXT_VERSION that sorts
# by the time of the commit, such as v0.7.0-dev.20270101093000.g1a2b3c4d.
cd "$(dirname "$0")" || exit
git describe --tags --match 'v[0-9]*' --exact-match --dirty 2>/dev/null && exit
version=v$(cat NEXT_VERSION)-dev
if commit=$(git describe --always --exclude '*' --dirty 2>/dev/null); then
  version=$version.$(TZ=UTC git log -1 --no-show-signature --date=format-local:%Y%m%d%H%M%S --format=%cd).g$commit
fi
echo "$version"
