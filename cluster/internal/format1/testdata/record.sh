#!/usr/bin/env bash
# Records random Raft logs with the state machine of release 991e954, and its state hash after every entry.
#   record.sh FILE [LOGS [ENTRIES]]
# random.log.gz is the result with the defaults. To check more logs:
#   record.sh /tmp/more.gz 200 3000 && go test -run Recorded .. -args -recorded /tmp/more.gz
set -euo pipefail
out=$(realpath -m "$1")
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$(git rev-parse --show-toplevel)
git -C "$root" archive 991e954 | tar -x -C "$work"
# The release's own module files require hashicorp/raft v1.8.0, which is not approved for use.
cp "$root/test/internal/release/modules/991e954.mod" "$work/go.mod"
cp "$root/test/internal/release/modules/991e954.sum" "$work/go.sum"
cp record_test.go.txt "$work/fsm/record_test.go"
cd "$work"
OUT=$out LOGS=${2:-8} ENTRIES=${3:-2500} go test -trimpath -count=1 -run '^TestRecord$' ./fsm
