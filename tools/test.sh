#!/usr/bin/env bash
# Runs "go test" on all packages with the given flags, and prints progress. By itself, go test reports packages in
# order, so it is silent for as long as one slow package runs.
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go}

list=$("$go" list ./...)
mapfile -t packages <<<"$list"

progress() {
  local finished=0 line='' part status
  while :; do
    status=0
    IFS= read -r -t 15 part || status=$?
    line+=$part
    if ((status > 128)); then # timeout
      echo "... ${SECONDS}s: $finished of ${#packages[@]} packages done, waiting for ${packages[finished]:-go test}"
      continue
    elif ((status > 0)); then # end of the output
      printf '%s' "$line"
      return
    fi
    [[ $line =~ ^(ok|FAIL|\?)\ *$'\t' ]] && ((++finished))
    [[ $line = *'[no test files]' ]] || printf '%s\n' "$line"
    line=
  done
}

echo "testing ${#packages[@]} packages: go test $* ./..."
"$go" test "$@" ./... 2>&1 | progress
echo "all tests passed in ${SECONDS}s"
