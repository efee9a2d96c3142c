#!/usr/bin/env bash
# Copies the manual into a directory. A page that a message names, such as docs/start/install.md, is relative to it.
#   deploy/package/manual.sh DIR
set -euo pipefail
root=$(dirname "${BASH_SOURCE[0]}")/../..
umask 022
mkdir -p "$1"
rm -rf "$1/docs" # an earlier release may have installed pages that no longer exist
cp -R "$root"/{docs,README.md,README.fr.md,CHANGELOG.md} "$1"
# A link to a file that only the repository has becomes its name.
sources='(bridge|cmd|core|deploy|edge|firmware-sim|internal|loadtest)/[^)#]*|CONTRIBUTING\.md|LICENSE'
find "$1/docs" "$1"/{README,README.fr,CHANGELOG}.md -name '*.md' -exec \
  sed -i -z -E "s%\[([^][]*)\]\((\.\./\.\./|\.\./)?($sources)(#[^)]*)?\)%\1 (\`\3\` in the repository)%g" {} +
chmod -R u=rwX,go=rX "$1"/{docs,README.md,README.fr.md,CHANGELOG.md}
