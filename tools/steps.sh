#!/usr/bin/env bash
# Makes the given targets one at a time, because tests have deadlines that a busy machine misses. It stops at the first
# failure, and ends with the command that repeats it. A target may come with variables: "sim RUNS=60".
#
# With "--record FILE" as the first arguments, it notes each step that passes, and a later run continues after those.
# It deletes the file when all steps have passed.
set -euo pipefail
cd "$(dirname "$0")/.."
mkdir -p bin/ci

record= earlier=0
if [ "${1:-}" = --record ]; then
  record=$2
  shift 2
  touch "$record"
fi

# Each step has its own process group, so that nothing outlives it.
set -m
group=
end_step() { [ -z "$group" ] || kill -- "-$group" 2>/dev/null || true; }
trap end_step EXIT

for step in "$@"; do
  if [ -n "$record" ] && passed=$(awk -F '\t' -v step="$step" '$1 == step { print $2 }' "$record") && [ -n "$passed" ]; then
    echo "== make $step passed earlier, at $passed"
    earlier=$((earlier + 1))
    continue
  fi
  began=$SECONDS log=bin/ci/${step%% *}.log
  version="commit $(git describe --always --dirty 2>/dev/null || echo unknown) on $(date +%F)"
  echo "== make $step"
  # shellcheck disable=SC2086 # splits the target from its variables
  (make --no-print-directory $step 2>&1 | tee "$log") </dev/null &
  group=$!
  if ! wait "$group"; then
    printf '\n== make %s failed after %ss. Its output is in %s\n' "$step" $((SECONDS - began)) "$log"
    if grep -aq '^To repeat it: ' "$log"; then # the summary of test/internal/runtests
      sed -n '/^FAILED: /,/^To repeat it: /p' "$log"
    else
      tail -n 20 "$log"
      echo "To repeat it: make $step"
    fi
    [ -z "$record" ] || echo "The next run continues with this step. To start again, delete $record"
    exit 1
  fi
  end_step
  echo "== make $step passed in $((SECONDS - began))s"
  [ -z "$record" ] || printf '%s\t%s\n' "$step" "$version" >>"$record"
done
[ -z "$record" ] || rm "$record"
echo "all checks passed in ${SECONDS}s"
[ "$earlier" = 0 ] || echo "$earlier of $# passed in earlier runs, maybe on other code. The next run repeats all."
