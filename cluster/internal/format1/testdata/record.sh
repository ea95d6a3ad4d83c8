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
git -C "$(git rev-parse --show-toplevel)" archive 991e954 | tar -x -C "$work"
cp record_test.go.txt "$work/fsm/record_test.go"
cd "$work"
OUT=$out LOGS=${2:-8} ENTRIES=${3:-2500} go test -trimpath -count=1 -run '^TestRecord$' ./fsm
