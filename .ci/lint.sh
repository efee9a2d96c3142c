#!/usr/bin/env bash
# Runs the linters of `make check`.
#   .ci/lint.sh [CHECK...]      format go headers js sh py workflows; the default is all of them
#   .ci/lint.sh build           only builds the linters that are written in Go
# gofmt, go vet and staticcheck apply to all Go code. The other linters apply to Go lines and to files that are newer
# than the baseline commit, including uncommitted ones. A file that was only moved is not new.
set -euo pipefail
unset CDPATH
cd "$(dirname "${BASH_SOURCE[0]}")/.."

baseline=fded53650ccb8244c77a3cc48a974c1c11c88a76
golangci=github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.12.2
actionlint=github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
typescript=typescript@7.0.2
python_linters=(ruff==0.17.5 mypy==2.4.1)
tags=e2e,sso,boards,upgrade,packaged,chaos,manual,engines,debezium

root=$PWD
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() { echo "lint: $*" >&2; exit 1; }
need() { command -v "$1" >/dev/null || fail "$1 is not installed: install the package $2"; }

# diff_from_baseline OPTION...: git diff, in which untracked files count as added.
# The options override personal settings, with which the linters would find no new lines, or too many.
diff_from_baseline() {
  GIT_INDEX_FILE=$work/index git -c core.quotePath=false diff --no-color --no-ext-diff --no-relative \
    --src-prefix=a/ --dst-prefix=b/ --inter-hunk-context=0 -M -l0 "$baseline" "$@"
}

find_baseline() {
  git cat-file -e "$baseline^{commit}" 2>/dev/null || fail "commit ${baseline:0:7} is missing, so new code cannot be" \
    "identified: run 'git fetch --unshallow' in a shallow clone, or use a git clone instead of an archive"
  cp "$(git rev-parse --git-path index)" "$work/index"
  GIT_INDEX_FILE=$work/index git add --intent-to-add .
  GIT_INDEX_FILE=$work/index git rm -rqf --cached loadtest/kit # it is older than the baselines
}

# new_files PATTERN...: sets the array files to the new files that match, and reports their number.
new_files() {
  mapfile -t files < <(diff_from_baseline --name-only --diff-filter=A -- "$@")
  echo "${#files[@]} new files"
}

check_format() {
  local unformatted
  unformatted=$(gofmt -l .ci bridge cmd core deploy edge firmware-sim internal loadtest)
  [ -z "$unformatted" ] || fail "run gofmt -w on these files:"$'\n'"$unformatted"
}

# lint_packages MODULE ARGUMENT...
lint_packages() (
  local status=0 run=("$root/.data/tools/golangci-lint" run --config "$root/.golangci.yml" --show-stats=false)
  cd "$1"
  # golangci-lint expects the paths in a patch to be relative to the working directory.
  diff_from_baseline -- ':/*.go' | sed -E "s#^(\+\+\+ b/)$1/#\1#" >"$work/patch"
  "${run[@]}" --enable-only govet,staticcheck,unused "${@:2}" || status=1
  "${run[@]}" --enable-only errcheck,errorlint,lll --new-from-patch "$work/patch" "${@:2}" || status=1
  return "$status"
)

check_go() {
  local status=0 untagged
  .ci/tool.sh "$golangci" golangci-lint
  export GOGC=${GOGC:-300} GOMEMLIMIT=${GOMEMLIMIT:-6GiB}
  # Cached findings have absolute paths. In another checkout, they match neither its nolint comments nor its patch.
  export GOLANGCI_LINT_CACHE=${XDG_CACHE_HOME:-$HOME/.cache}/sluice-lint$root
  # These packages have files that the tags exclude.
  mapfile -t untagged < <(git grep -lE "^//go:build .*!(${tags//,/|})" -- '*.go' | sed 's#^#./#; s#/[^/]*$##' | sort -u)
  lint_packages . --build-tags "$tags" ./... || status=1
  [ ${#untagged[@]} = 0 ] || lint_packages . "${untagged[@]}" || status=1
  lint_packages deploy/image ./... || status=1
  lint_packages .ci/pods ./... || status=1
  return "$status"
}

# The baseline of a rule is the last release before it: 0.4 and 0.5.
check_headers() {
  local status=0 headers=(go run ./cmd/internal/headers)
  baseline=544e558cde7b5d99b8d591528fb7e6e1b65a879a diff_from_baseline -U0 -- '*.go' |
    "${headers[@]}" effects || status=1
  baseline=57960086ab70a5cb43084bc59df2de2e84dc3b5d diff_from_baseline -U0 -- '*.go' |
    "${headers[@]}" assignments conditions || status=1
  return "$status"
}

# The scripts of a web page share their global names, so tsc reads a whole directory. Only new files are reported.
check_js() {
  local dir status=0
  new_files '*.js' ':!*.min.js' # those are vendored
  [ ${#files[@]} -gt 0 ] || return 0
  need npx npm
  for dir in $(dirname "${files[@]}" | sort -u); do
    npx --yes --package "$typescript" tsc --allowJs --checkJs --noEmit --strict --pretty false \
      --target es2022 --lib es2023,dom "$dir"/*.js >"$work/tsc" && continue
    grep -q ': error TS' "$work/tsc" || fail "tsc did not run: $(<"$work/tsc")"
    if grep -F "$(printf '%s(\n' "${files[@]}")" "$work/tsc" || grep '^error TS' "$work/tsc"; then status=1; fi
  done
  return "$status"
}

check_sh() {
  new_files '*.sh'
  need shellcheck shellcheck
  shellcheck --external-sources --source-path=SCRIPTDIR .ci/run "${files[@]}"
}

check_py() {
  local venv=.data/linters
  new_files '*.py'
  [ ${#files[@]} -gt 0 ] || return 0
  .ci/venv.sh "$venv" "${python_linters[@]}"
  "$venv/bin/ruff" check --no-cache --line-length 120 --select E,F,W,B "${files[@]}"
  "$venv/bin/mypy" --cache-dir "$venv/cache" --ignore-missing-imports --disallow-untyped-defs "${files[@]}"
}

check_workflows() {
  .ci/tool.sh --quick "$actionlint" actionlint
  .data/tools/actionlint
}

if [ "$*" = build ]; then
  .ci/tool.sh "$golangci" golangci-lint
  .ci/tool.sh --quick "$actionlint" actionlint
  exit
fi
[ $# -gt 0 ] || set -- format headers js sh py workflows go
for check in "$@"; do
  declare -F "check_$check" >/dev/null || fail "unknown check \"$check\": use format, go, headers, js, sh, py or workflows"
done
[ "$*" = format ] || find_baseline
failed=()
for check in "$@"; do
  echo "-- $check"
  "check_$check" & # not in a condition, where bash would ignore `set -e`
  wait $! || failed+=("$check")
done
[ ${#failed[@]} = 0 ] || fail "failed: ${failed[*]}"
