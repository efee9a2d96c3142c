#!/usr/bin/env bash
# Prints the version of the programs, the packages and the image. Its number is that of the first release in
# CHANGELOG.md. dpkg and rpm sort versions in the order of the history:
#   0.2.0~dev.20270105120000.gabc1234, 0.2.0~rc.1, 0.2.0~rc.1+3.gabc1234, 0.2.0, 0.2.0+12.gdef5678, 0.2.1
#   deploy/package/version.sh [COMMIT]      without COMMIT: the working tree
set -euo pipefail
unset CDPATH
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
commit=${1:-HEAD}
if [ $# = 0 ]; then changelog=$(<CHANGELOG.md); else changelog=$(git show "$commit:CHANGELOG.md"); fi
heading=$(grep -Em1 '^## .*[0-9]+\.[0-9]+\.[0-9]+' <<<"$changelog" || true)
if [[ ! $heading =~ [0-9]+\.[0-9]+\.[0-9]+ ]]; then
  echo "version: CHANGELOG.md names no release: add a heading such as '## 0.2.0 (unreleased)'" >&2
  exit 1
fi
number=${BASH_REMATCH[0]}

if [ ! -e .git ]; then # an archive of the sources
  version=$number
  [[ $heading != *unreleased* ]] || version+='~dev'
  echo "$version"
  exit
fi
if tag=$(git describe --tags --abbrev=7 --match "v$number" --match "v$number-*" "$commit" 2>/dev/null); then
  # v0.2.0-rc.1-3-gabc1234 is three commits after a release candidate.
  after=
  if [[ $tag =~ ^(.*)-([0-9]+)-(g[0-9a-f]+)$ ]]; then
    tag=${BASH_REMATCH[1]} after=+${BASH_REMATCH[2]}.${BASH_REMATCH[3]}
  fi
  version=${tag#v}
  version=${version/-/\~}$after
else
  # A shallow clone, which lacks the tags, also gets this version. It is lower than the release.
  version=$number~dev.$(TZ=UTC0 git log -1 --date=format-local:%Y%m%d%H%M%S --format=%cd.g%h --abbrev=7 "$commit")
fi
if [ $# = 0 ] && [ -n "$(git --no-optional-locks status --porcelain --untracked-files=no)" ]; then version+=.dirty; fi
echo "${version//-/.}"
