# shellcheck shell=bash
# Selects the packages that the gate tests. .ci/run sources this file.
#
# The selection depends only on the files, their history, BASE and SHARD, so a second run of a commit repeats it.
# A plan has one line for each package: PACKAGE FORM REASON. The form is whole or short. The reason is core, changed, shard or all.

SHARDS=6
MAX_WHOLE_CONFORMANCE=${MAX_WHOLE_CONFORMANCE:-6} # with more changed packages, the short forms keep the gate below an hour
MAX_WHOLE_RACE=${MAX_WHOLE_RACE:-15}

# A change of a dependency or of a shared helper selects every conformance package.
SHARED_PATHS='go\.mod|conformance/(go\.mod|apart|cache|kafka/oracle|maven|node|process|socket)'

# start_gate sets $base and $shard, and lists the changed files.
#
# A fresh clone of main cannot know which commit was checked before. The last release is the newest commit that is known to have
# passed every test, so it is the default base.
start_gate() {
  need git git
  base=${BASE:-$LAST_RELEASE}
  need_commit "$base"
  git merge-base "$base" HEAD >/dev/null || need_history "the commit where this branch left $base"
  [ -n "${SHARD:-}" ] || need_history "the number of commits, which selects the shard"
  shard=${SHARD:-$(($(git rev-list --count HEAD) % SHARDS + 1))}
  [[ $shard =~ ^[1-$SHARDS]$ ]] || { echo "SHARD must be a number from 1 to $SHARDS"; exit 2; }
  changed_files "$base" >"$scratch/changed"
}

# git_paths is git without the quotes around paths that are not ASCII.
git_paths() { git -c core.quotePath=false "$@"; }

# changed_files BASE lists the files that differ from the commit where this branch left BASE, also new and deleted ones.
changed_files() { git_paths diff --name-only --no-renames --merge-base "$1" -- && git_paths ls-files --others --exclude-standard; }

# packages_of MODULE lists the directories of a module's packages that hold the files on the standard input, in a subdirectory too.
packages_of() {
  go -C "$1" list -e -find -f '{{.Dir}}' ./... >"$scratch/known"
  awk -v root="$root" '
    FILENAME != "-" { known[$0]; next }
    {
      dir = root "/" $0
      while (dir != root && !(dir in known)) sub("/[^/]*$", "", dir)
      if (dir in known) print dir
    }' "$scratch/known" - | sort -u
}

# in_shard POSITION succeeds if that package of a list is in this run's shard. Taking turns spreads the slow packages evenly.
in_shard() { [ $((($1 - 1) % SHARDS + 1)) -eq "$shard" ]; }

# with_forms MAX turns lines of PACKAGE REASON into a plan. If more than MAX packages have changed, all forms are short.
with_forms() {
  awk -v max="$1" '
    { package[NR] = $1; reason[NR] = $2; changed += ($2 == "changed") }
    END { for (i = 1; i <= NR; i++) print package[i], (changed > max ? "short" : "whole"), reason[i] }'
}

# select_packages prints PACKAGE REASON for those of the main module's packages on the standard input that this run tests.
select_packages() {
  local changed package position=0
  if [ "$scope" = all ]; then
    sed 's/$/ all/'
    return
  fi
  # The node's black-box tests are in a package of their own.
  changed=$(awk '{ print } /^server\// { print "server/internal/nodetest" }' "$scratch/changed" | packages_of .)
  while read -r package; do
    position=$((position + 1))
    if grep -qxF "$root/$package" <<<"$changed"; then
      echo "$package changed"
    elif in_shard "$position"; then
      echo "$package shard"
    fi
  done
}

conformance_packages() { sed -n 's/^\[\(.*\)\]$/\1/p' .ci/conformance; }

# conformance_values PACKAGE KEY prints the values of a key in .ci/conformance, one on each line.
conformance_values() {
  awk -v section="[$1]" -v key="$2" '
    /^\[/ { inside = ($0 == section) }
    inside && $1 == key { for (i = 3; i <= NF; i++) print $i }' .ci/conformance
}

select_conformance() {
  local package paths position=0
  for package in $(conformance_packages); do
    position=$((position + 1))
    paths=$(conformance_values "$package" paths | paste -sd'|' -)
    if [ "$scope" = all ]; then
      echo "$package all"
    elif [ "$(conformance_values "$package" core)" = true ]; then
      echo "$package core"
    elif grep -qE "^($SHARED_PATHS|conformance/$package${paths:+|$paths})(/|\$)" "$scratch/changed"; then
      echo "$package changed"
    elif in_shard "$position"; then
      echo "$package shard"
    fi
  done
}

# commands_of_page prints the code blocks and test comments of the page on the standard input.
commands_of_page() { awk '/^```/ { block = !block } /<!--/ { comment = 1 } block || comment; /-->/ { comment = 0 }'; }

# pages_with_changed_commands lists the last release's pages whose commands or outputs have since been changed or deleted.
pages_with_changed_commands() {
  local page
  git_paths diff --name-only --no-renames --diff-filter=DM "$LAST_RELEASE" -- '*.md' | while read -r page; do
    if [ ! -f "$page" ] || [ "$(git show "$LAST_RELEASE:$page" | commands_of_page)" != "$(commands_of_page <"$page")" ]; then
      echo "$page"
    fi
  done
}

# concurrent_packages lists the packages whose code or tests start goroutines, share state between them, or run a server.
concurrent_packages() {
  local signs='(^|[{;])\s*go (func|[a-zA-Z_.]+)\(|\.Go\(|AfterFunc\(|sync\.(RW)?Mutex|/(kafkatest|connecttest|httptest)"$' dir
  go list -find -f '{{.Dir}}' ./... | while read -r dir; do
    case $dir in */internal/sim | */internal/sim/*) continue ;; esac # a simulator runs one goroutine at a time
    if grep -qE "$signs" "$dir"/*.go; then echo "${dir#"$root"/}"; fi
  done
}

short_conformance_tests() { conformance_values "$1" short; }

# short_race_tests PACKAGE lists the package's first test, and those in this run's shard.
short_race_tests() {
  local name position=0
  git grep --untracked -h -o '^func Test[A-Za-z0-9_]*' -- ":(glob)$1/*_test.go" | while read -r _ name; do
    [ "$name" != TestMain ] || continue
    position=$((position + 1))
    if [ "$position" -eq 1 ] || in_shard "$position"; then echo "$name"; fi
  done || true # the package may have no tests
}

conformance_plan() { select_conformance | with_forms "$MAX_WHOLE_CONFORMANCE"; }

race_plan() { concurrent_packages | select_packages | with_forms "$MAX_WHOLE_RACE"; }

# changed_without_goroutines lists the changed packages that the plan of the step race lacks.
changed_without_goroutines() {
  packages_of . <"$scratch/changed" | awk -v root="$root/" '
    FILENAME != "-" { planned[root $1]; next }
    !($0 in planned) { print substr($0, length(root) + 1) }' "$scratch/plan" -
}

# in_order_of_commit turns lines of PACKAGE REASON into packages, the changed ones first. Each commit shuffles them differently.
in_order_of_commit() {
  local commit package reason
  commit=$(git rev-parse HEAD)
  while read -r package reason; do
    echo "$reason $(git hash-object --stdin <<<"$commit $package") $package"
  done | sort | cut -d' ' -f3
}

# fuzzed_packages lists at most FUZZ_PACKAGES packages.
fuzzed_packages() {
  { git grep --untracked -l '^func Fuzz' -- '*_test.go' ':!conformance' || true; } | sed 's|/[^/]*$||' | sort -u | select_packages |
    in_order_of_commit | sed -n "1,${FUZZ_PACKAGES}p"
}
