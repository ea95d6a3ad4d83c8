#!/usr/bin/env bash
# Runs real Kafka clients against vtop and against another Kafka server, and writes the results to test/clients/README.md
# (or to VTOP_CLIENTS_DOC). The arguments select parts; the default is all except apache and same:
#   vtop     all clients against vtop
#   secure   the same with TLS, SCRAM and ACLs
#   paused   all clients as consumers that miss a failover and retention
#   old      the releases of 2024 against vtop, with the tests of vtop and paused
#   migrate  all clients in a group that changes its protocol
#   queue    the share consumers, while members and nodes are killed
#   gaps     all consumers across recoveries and a restore
#   tools    Kafka's command-line tools
#   franz    franz-go's own tests
#   kfake    all clients against franz-go's fake broker
#   apache   all clients against Apache Kafka; needs more memory and time
#   same     the TestSame_ tests against Apache Kafka; "make cluster-test" runs them against vtop
# The page keeps the sections for which VTOP_CLIENTS_OUT (bin/clients) has no results.
# Dependencies are downloaded once into VTOP_TEST_CACHE, by default under the user's cache directory. A missing
# runtime is noted in the table. With VTOP_CLIENTS_STRICT=1, it fails the run.
set -uo pipefail
cd "$(dirname "$0")/.."
export VTOP_BIN=${VTOP_BIN:-$PWD/bin}
[ $# -gt 0 ] || set -- vtop secure paused old migrate queue gaps tools franz kfake
export VTOP_CLIENTS_OUT=${VTOP_CLIENTS_OUT:-$PWD/bin/clients}
export VTOP_CLIENTS_DOC=${VTOP_CLIENTS_DOC:-$PWD/test/clients/README.md}
mkdir -p "$VTOP_CLIENTS_OUT"
(cd test/clients/programs/go && go vet ./... && go vet -modfile=old.mod -tags old ./...) || exit 1
# Build once, so that all parts run the same code even if the working tree changes.
go test -c -tags cluster -o "$VTOP_CLIENTS_OUT/clients.test" ./test/clients || exit 1
run() { # TIMEOUT TEST
  (cd test/clients && "$VTOP_CLIENTS_OUT/clients.test" -test.v -test.parallel 16 -test.timeout "$1" -test.run "^$2\$" 2>&1) | tee "$VTOP_CLIENTS_OUT/${2%_.*}.log" |
    grep --line-buffered -E '^ *--- |_test\.go:|^(PASS|FAIL|panic)'
  return "${PIPESTATUS[0]}"
}
status=0
for part in "$@"; do
  case $part in
    migrate) test=TestGroups_EveryClientMigrates ;;
    queue) test='TestQueue_.*' ;;
    gaps) test='TestGaps_.*' ;;
    tools) test=TestTools_Vtop ;;
    same) test='TestApache_.*' ;;
    franz) test=TestFranzGo_OwnTests ;;
    vtop | secure | paused | old | kfake | apache) test=TestClients_${part^} ;;
    *) echo "clients: unknown part $part: want vtop, secure, paused, old, migrate, queue, gaps, tools, franz, kfake, apache or same" >&2; exit 2 ;;
  esac
  began=$SECONDS
  if ! run 60m "$test"; then
    status=1
    grep -vE '^=== |^ *--- (PASS|SKIP)' "$VTOP_CLIENTS_OUT/${test%_.*}.log" | tail -n 80
  fi
  echo "clients: $part took $((SECONDS - began)) s"
done
# Write the page unless VTOP_CLIENTS or VTOP_FEATURES selected a subset.
if [ -z "${VTOP_CLIENTS:-}${VTOP_FEATURES:-}" ] && [ "$*" != same ] && [ "$*" != migrate ] && [ "$*" != queue ] &&
  [ "$*" != gaps ]; then
  run 1m TestDocument || status=1
  VTOP_UPDATE_DOCS=1 go test -count=1 -run '^TestDocs_Clients$' ./test/repo || status=1 # its summary in docs/kafka.md
fi
exit $status
