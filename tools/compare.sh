#!/usr/bin/env bash
# Runs "make bench-quick" or "make bench-peers": see docs/internals/benchmarks.md. All data is in one directory, which
# is deleted at the end, also after a failure or Ctrl-C, unless VTOP_KEEP is set.
set -euo pipefail
cd "$(dirname "$0")/.."

fail() {
  echo "$*" >&2
  exit 2
}

# absolute also expands a leading ~, which some shells leave in "make NAME=~/dir".
absolute() { realpath -m -- "${1/#\~\//$HOME/}"; }

PEER=${PEER:-} BASELINE=${BASELINE:-${VTOP_BASELINE:-}} PROFILE=${PROFILE:-${VTOP_PROFILE:-}}
package=test/bench/internal/compare
case "$1 ${PEER,,}" in
  "quick ") benchmark=Quick ;;
  "quick "*) fail "bench-quick has no PEER: run make bench-peers" ;;
  "peers kafka") benchmark=Kafka ROW=${ROW:-all} ;;
  "peers nats") benchmark=NATS ROW=${ROW:-all} package=test/bench/nats ;;
  *) fail "PEER is \"$PEER\", want kafka or nats" ;;
esac
if [ -n "$BASELINE" ]; then
  [ "$1" = quick ] || fail "bench-peers has no BASELINE: run make bench-quick"
  BASELINE=$(absolute "$BASELINE")
  [ -x "$BASELINE/vtopd" ] || fail "BASELINE is $BASELINE, want a directory with vtopd, such as a copy of bin"
fi
[ -z "${SYNC_DELAY:-}" ] || [ "$1" = quick ] || fail "bench-peers has no SYNC_DELAY: run make bench-quick"
if [ -n "$PROFILE" ]; then
  PROFILE=$(absolute "$PROFILE")
  { mkdir -p -- "$PROFILE" && [ -w "$PROFILE" ]; } || fail "PROFILE is $PROFILE, want a directory that you can write to"
fi

# /tmp is often in memory.
disk=$(absolute "${TMPDIR:-/var/tmp}")
data=$(mktemp -d "$disk/vtop-bench-XXXXXX") || fail "TMPDIR is $disk, want a directory that you can write to"
clean() {
  trap '' INT TERM HUP PIPE
  kill $(jobs -p) 2>/dev/null || true # the servers end with the benchmark
  wait
  if [ -n "${VTOP_KEEP:-}" ]; then
    echo "the data is kept in $data" >&2
    return
  fi
  if compgen -G "$data/vtop-test-*" >/dev/null; then
    echo -e "\ndeleting the servers' data and logs: to keep them, run again with VTOP_KEEP=1" >&2 || true
  fi
  rm -rf -- "$data" 2>/dev/null || { sleep 1 && rm -rf -- "$data"; }
}
trap clean EXIT

export TMPDIR=$data GOTMPDIR=$data
MAKEFLAGS= make --silent build
CGO_ENABLED=0 "${GO:-go}" test -C "$package" -tags cluster -c -o "$data/bench"
# With CI, a release that is missing from the Git history is an error, not a skipped test.
CI=true VTOP_BIN=$PWD/bin VTOP_BASELINE=$BASELINE VTOP_PROFILE=$PROFILE VTOP_BENCH_FLAGS=${VTOPD_FLAGS:-} \
  VTOP_BENCH_ROW=${ROW:-} VTOP_BENCH_ROUNDS=${ROUNDS:-} VTOP_BENCH_SYNC_DELAY=${SYNC_DELAY:-} \
  "$data/bench" -test.run '^$' -test.bench "^Benchmark$benchmark\$" -test.benchtime 1x &
wait $!
[ -z "$PROFILE" ] || echo "profiles and traces are in $PROFILE" >&2
