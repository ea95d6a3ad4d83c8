#!/usr/bin/env bash
# Runs each fuzz target for the given time (default 60s), and stops at the first failure. Go keeps interesting inputs
# in its cache, and writes failing inputs to testdata/fuzz.
set -euo pipefail
cd "$(dirname "$0")/.."
fuzztime=${1:-60s}
count=0
output=$(mktemp)
trap 'rm -f "$output"' EXIT

# Go 1.26 sometimes reports the end of -fuzztime as a failure (golang/go#75804). The report then has only this line,
# whereas a real one names a source line or an input.
only_time_ended() {
  [ "$(sed -n '/^--- FAIL/,/^FAIL$/p' "$output" | tail -n +2)" = $'    context deadline exceeded\nFAIL' ]
}

while IFS=: read -r file target; do
  dir=$(dirname "$file")
  echo "== ./$dir $target ($fuzztime)"
  if go test -run '^$' -fuzz "^${target}\$" -fuzztime "$fuzztime" "./$dir" </dev/null | tee "$output"; then
    :
  elif only_time_ended; then
    echo "no input failed: Go reported the end of -fuzztime as an error (golang/go#75804)"
  else
    echo "FAILED: ./$dir $target; the input is under ./$dir/testdata/fuzz/$target" >&2
    exit 1
  fi
  count=$((count + 1))
done < <(git ls-files '*_test.go' | xargs grep -Hoh --only-matching -E 'func Fuzz[A-Za-z0-9_]+' --with-filename | sed 's/:func /:/' | sort)
if [ "$count" -eq 0 ]; then
  echo "no fuzz target found" >&2
  exit 1
fi
echo "$count fuzz targets ran $fuzztime each"
