# shellcheck shell=bash
# The commands that the jobs of .ci/jobs share. .ci/run sources this file, and sets $root, $results, $scratch and $run.

MODULE=github.com/millrace-io/millrace
STATICCHECK=honnef.co/go/tools/cmd/staticcheck@v0.8.2
APIDIFF=golang.org/x/exp/cmd/apidiff@v0.0.0-20261211212107-2c960c75c82f
GOVULNCHECK=golang.org/x/vuln/cmd/govulncheck@v1.11.0
MDBOOK=mdbook=0.5.2
UNPREPARED=75 # the exit code of a job that lacks a prerequisite, and may therefore run again on the same tree

# The packages that users may import. internal/dev/lint checks that the module has no other library outside internal.
PUBLIC_PACKAGES='client config connect connect/connecttest connect/worker kafkatest mirror mirror/handler registry/format registry/serde
  server server/offline streams streams/cdc streams/codec streams/registrycodec streams/streamstest'

# fail MESSAGE ends a job as failed, and unprepared MESSAGE as lacking a prerequisite.
fail() {
  printf '%s\n' "$1"
  exit 1
}

unprepared() {
  printf '%s\n' "$1"
  exit "$UNPREPARED"
}

# tested is go test. In the gate, a test that ran out of real time names itself in $TIMED_OUT (internal/dev/testrun), and runs once
# more with the same seed, because a machine that pauses breaks the leases of nodes. The other tiers repeat nothing.
tested() {
  local argument flags=() dir name timed_out=$scratch/timed-out
  if [ "$run" != gate ]; then
    TIMED_OUT='' go test "$@"
    return
  fi
  for argument; do
    case $argument in
    -race | -short | -tags=*) flags+=("$argument") ;;
    esac
  done
  : >"$timed_out"
  if ! TIMED_OUT=$timed_out go test "$@"; then
    cat "$timed_out"
    return 1
  fi
  cat "$timed_out"
  while IFS=$'\t' read -r dir name; do
    echo "${dir#"$root"/} $name" | tee -a "$scratch/repeats" | sed 's/^/-- once more, after a time-out: /'
    TIMED_OUT='' go test -C "$dir" "${flags[@]}" -run "^$name\$" . </dev/null
  done < <(grep '^/' "$timed_out" | sort -u)
}

any_of() {
  tr ' ' '|' <<<"$*"
}

# last_release_tested runs conformance tests of the last release on today's binary, so editing today's manual cannot hide a break.
last_release_tested() {
  local old
  old=$(mktemp -d -p "$scratch")
  check_out "$LAST_RELEASE" "$old"
  git -C "$old" apply --allow-empty --unidiff-zero "$root/.ci/differences.patch"
  download go -C "$old/conformance" mod download
  MILLRACE_SOURCE=$root tested -C "$old/conformance" "$@"
}

# check_needs counts the skipped tests. Except in a contributor's gate, it fails for a need that .ci/needs requires or does not list.
check_needs() {
  sort -u "$SKIPPED" | cut -f3 | sort | uniq -c | sed -E 's/^ *([0-9]+) /-- \1 skipped without /'
  [ -n "${CI:-}" ] || [ "$run" != gate ] || return 0
  awk -F ' *[|] *' '
    NR == FNR {
      provider[$1] = $2
      next
    }
    !($3 in provider) || provider[$3] == "machine" {
      print $1 " " $2 " was skipped without " $3 ", which CI must have"
      failed = 1
    }
    END { exit failed }' "$root/.ci/needs" FS='\t' "$SKIPPED" || exit "$UNPREPARED"
}

# check_format [PATH…] checks the format of these files and folders, or of all.
check_format() {
  local unformatted module
  unformatted=$(gofmt -l "${@:-.}")
  [ -z "$unformatted" ] || fail $'not gofmt-ed:\n'"$unformatted"
  for module in . bench conformance release; do
    thrice go -C "$module" mod tidy -diff || fail "$module/go.mod or its go.sum is not tidy; run: go -C $module mod tidy"
  done
}

# changed_packages lists the packages of the main module that hold a file which differs from the branch main, or from $BASE.
changed_packages() {
  local base=${BASE:-$(git rev-parse --quiet --verify main || echo origin/main)} git='git -c core.quotePath=false'
  go list -e -find -f '{{.Dir}}' ./... >"$scratch/packages"
  $git diff --name-only --no-renames --merge-base "$base" -- >"$scratch/changed" || return
  $git ls-files --others --exclude-standard >>"$scratch/changed"
  awk -v root="$root" '
    NR == FNR {
      known["." substr($0, length(root) + 1)]
      next
    }
    { for (dir = "./" $0; dir != "." && !(dir in known); ) sub("/[^/]*$", "", dir) }
    dir in known { print dir }' "$scratch/packages" "$scratch/changed" | sort -u
}

# changed_go_files lists the Go files of any module that changed_packages has found to differ, except deleted ones.
changed_go_files() {
  local file
  while IFS= read -r file; do
    [[ $file != *.go || ! -f $file ]] || echo "$file"
  done <"$scratch/changed"
}

# importers_of PACKAGE… lists the other packages of the main module that import one of these, or whose tests do.
importers_of() {
  go list -e -f '{{.ImportPath}} {{join .Imports " "}} {{join .TestImports " "}} {{join .XTestImports " "}}' ./... |
    awk -v module="$MODULE" -v packages="$*" '
      BEGIN {
        for (i = split(packages, list); i > 0; i--) changed[module substr(list[i], 2)]
      }
      !($1 in changed) {
        for (i = 2; i <= NF && !($i in changed); ) i++
        if (i <= NF) print "." substr($1, length(module) + 1)
      }'
}

# check_api fails if a program that imports public packages compiles with the last release, but would not compile with this commit.
check_api() {
  local changes released
  need_tool "$APIDIFF"
  released=$(cached "api-$LAST_RELEASE-${APIDIFF#*@}")
  if [ ! -f "$released" ]; then
    check_out "$LAST_RELEASE" "$scratch/released"
    (cd "$scratch/released" && quiet_apidiff -m -w "$released.$$" "$MODULE")
    mv "$released.$$" "$released"
  fi
  quiet_apidiff -m -w "$scratch/api" "$MODULE"
  changes=$(quiet_apidiff -m -incompatible "$released" "$scratch/api" | public_changes "$MODULE")
  [ -z "$changes" ] || fail "These changes break programs that compile with $LAST_RELEASE:"$'\n'"$changes"
}

# public_changes MODULE drops from apidiff's report the other packages, and the types of which only the import path or an internal package has changed.
public_changes() {
  awk -v module="$1/" -v packages="${PUBLIC_PACKAGES//$'\n'/ }" '
    function same_without(pattern, types, before) {
      gsub(pattern, "", types)
      before = substr(types, 1, int((length(types) - length(" to ")) / 2))
      return types == before " to " before
    }
    BEGIN {
      for (i = split(packages, list, " "); i > 0; i--) public[list[i]]
    }
    $2 == "package" && !(substr($3, length(module) + 1, length($3) - length(module) - 1) in public) { next }
    match($2, /^[.]\/[^.]*/) && !(substr($2, 3, RLENGTH - 2) in public) { next }
    match($0, /: changed from /) {
      types = substr($0, RSTART + RLENGTH)
      if (same_without(module "([a-z0-9]+/)*", types) || same_without(module "internal/[a-z0-9/]+", types)) next
    }
    { print }'
}

quiet_apidiff() {
  { apidiff "$@" 2>&1 >&3 | sed '/^Ignoring internal package/d' >&2; } 3>&1
}

# fuzz SECONDS PATHSPEC… runs each fuzz target in those files for so long, and prints a failing input.
fuzz() {
  local file target command
  git grep --untracked -o '^func Fuzz[A-Za-z0-9_]*' -- "${@:2}" ':!conformance' | while IFS=': ' read -r file _ target; do
    command=(go test -run '^$' -fuzz "^$target\$" -fuzztime "$1s" -fuzzminimizetime 5s -parallel 2 "./${file%/*}")
    echo "-- ${command[*]}"
    "${command[@]}" </dev/null 2>&1 | tee "$scratch/output" && continue
    # Go's fuzzer sometimes reports the end of its own time as a failure, without an input (go.dev/issue/75804).
    grep -qE '^ +context deadline exceeded$' "$scratch/output" && "${command[@]}" </dev/null && continue
    git ls-files --others -- "${file%/*}/testdata/fuzz/$target" | xargs -r tail -v -n +1
    exit 1
  done
}

# confirm ACTION ends the job unless it may change this machine: CI is set, or the user agrees on the terminal.
confirm() {
  local answer=
  [ -n "${CI:-}" ] || [ ! -t 0 ] || read -r -p "$1? [y/N] " answer || true
  [ -n "${CI:-}" ] || [ "$answer" = y ] || unprepared "Not done: $1. Do it yourself, or set CI=true."
}

as_root() {
  if [ "$(id -u)" -eq 0 ]; then
    env "$@"
  else
    sudo env "$@"
  fi
}

# thrice and download repeat a command that fetches from a package registry. They are never used for a test.
thrice() {
  "$@" || "$@" || "$@"
}

download() {
  thrice "$@" || exit "$UNPREPARED"
}

# install_package waits for a background job that installs one too, because apt would fail instead.
install_package() (
  confirm "Install Debian's package $1 with apt-get"
  flock 9
  [ -e "$scratch/apt-updated" ] || download as_root apt-get update -qq
  touch "$scratch/apt-updated"
  download as_root DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$1" >/dev/null
) 9>"$results/apt.lock"

# need COMMAND[:PACKAGE]… installs the Debian package of each command that is missing.
need() {
  local entry
  for entry; do
    command -v "${entry%:*}" >/dev/null || install_package "${entry#*:}"
  done
}

# need_test_programs installs the programs without which tests of the main module are skipped. Only CI must have them.
need_test_programs() {
  [ -z "${CI:-}" ] || need git promtool:prometheus
  [ -z "${CI:-}" ] || need_conda mdbook "$MDBOOK"
}

# need_peers installs the clients, servers and tools of conformance/. The clients write Debian's package index as their data.
need_peers() {
  need gcc:build-essential javac:default-jdk-headless mvn:maven kcat curl jq openssl chromium node:nodejs npm python3 mkfs.xfs:xfsprogs
  need ip:iproute2 nft:nftables rsyslogd:rsyslog logrotate promtool:prometheus
  need mariadbd:mariadb-server-core my_print_defaults:mariadb-client-core
  compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || install_package postgresql
  compgen -G '/var/lib/apt/lists/*_Packages*' >/dev/null || install_package apt
  python3 -c 'import ensurepip, venv' 2>/dev/null || install_package python3-venv
}

# need_commit is for jobs that build HEAD. Their result would otherwise count for changes that they have not tested.
need_commit() {
  [ -z "$(git status --porcelain)" ] || unprepared "This job builds HEAD; commit your changes first."
}

# cached NAME prints a path beside Go's build cache, for what takes long to build and never changes.
cached() {
  echo "$(go env GOCACHE)-$1-$(go env GOVERSION)"
}

# need_tool PACKAGE@VERSION builds a Go program once, and puts it first on the PATH.
need_tool() {
  local name dir
  name=$(basename "${1%@*}")
  dir=$(cached "$name-${1#*@}")
  [ -x "$dir/$name" ] || GOBIN=$dir download go install "$1"
  PATH=$dir:$PATH
}

# need_conda COMMAND PACKAGE installs a missing command from conda-forge. Without micromamba its tests are skipped, which fails in CI.
need_conda() {
  PATH=$PATH:$(cached "$1")/bin
  if ! command -v "$1" >/dev/null && command -v micromamba >/dev/null; then
    confirm "Install $2 from conda-forge into $(cached "$1")"
    download micromamba create -q -y -p "$(cached "$1")" -c conda-forge "$2"
  fi
}

need_helm() {
  need_conda helm kubernetes-helm
}

# check_out COMMIT DIRECTORY writes the files of a commit, and downloads its modules.
check_out() {
  if ! git cat-file -e "$1^{commit}" 2>/dev/null; then
    confirm "Fetch the whole history of this clone, for the commit $1"
    download git fetch --quiet --unshallow
  fi
  mkdir -p "$2"
  git archive "$1" | tar -x -C "$2"
  download go -C "$2" mod download
}

# need_release builds the last release once, and sets $released to its binary.
need_release() {
  released=$(cached "release-$LAST_RELEASE")/millrace
  [ ! -x "$released" ] || return 0
  check_out "$LAST_RELEASE" "$scratch/$LAST_RELEASE"
  go -C "$scratch/$LAST_RELEASE" build -buildvcs=false -o "$released.$$" ./cmd/millrace
  mv "$released.$$" "$released" # an interrupted build stays out of the cache
}

# need_debian [PACKAGE…] sets $debian to a new root file system with these packages.
need_debian() {
  need debootstrap containerd runc
  debian=$(mktemp -d -p "$scratch")/debian
  download debootstrap --variant=minbase --include=rpm,systemd bookworm "$debian" >/dev/null
  download chroot "$debian" env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@" >/dev/null
}
