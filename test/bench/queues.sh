#!/usr/bin/env bash
# Runs "make bench-queues": see docs/internals/benchmarks.md. All data is in one directory, which is deleted at the end.
set -euo pipefail
cd "$(dirname "$0")/../.."

PARTS=${PARTS:-rate,failover,memory}
runs=()
for part in ${PARTS//,/ }; do
  case $part in
    rate) runs+=(test/bench/internal/compare:Rate) ;;
    failover | memory) runs+=("test/bench:${part^}") ;;
    *) echo "PARTS has \"$part\", want rate, failover or memory" >&2 && exit 2 ;;
  esac
done
[ -z "${PROFILE:-}" ] || PROFILE=$(realpath -m -- "$PROFILE")

# /tmp is often in memory.
data=$(mktemp -d "$(realpath -m -- "${TMPDIR:-/var/tmp}")/vtop-bench-XXXXXX")
clean() {
  trap '' INT TERM HUP PIPE
  kill $(jobs -p) 2>/dev/null || true # the servers end with the benchmark
  wait
  rm -rf -- "$data" 2>/dev/null || { sleep 1 && rm -rf -- "$data"; }
}
trap clean EXIT

export TMPDIR=$data VTOP_BIN=$PWD/bin VTOP_PROFILE=${PROFILE:-}
export VTOP_BENCH_WARM=${WARM:-} VTOP_BENCH_ROW=${ROW:-all} VTOP_BENCH_ROUNDS=${ROUNDS:-}
for run in "${runs[@]}"; do
  CGO_ENABLED=0 "${GO:-go}" test -C "${run%:*}" -tags cluster -c -o "$data/bench"
  "$data/bench" -test.run '^$' -test.bench "^BenchmarkQueue${run#*:}\$" -test.benchtime 1x &
  wait $!
done
