#!/usr/bin/env bash
# Makes the given targets one at a time, because tests have deadlines that a busy machine misses. It stops at the first
# failure, and ends with the command that repeats it. A target may come with variables: "sim RUNS=60".
set -euo pipefail
cd "$(dirname "$0")/.."
mkdir -p bin/ci

# Each step has its own process group, so that nothing outlives it.
set -m
group=
end_step() { [ -z "$group" ] || kill -- "-$group" 2>/dev/null || true; }
trap end_step EXIT

for step in "$@"; do
  began=$SECONDS log=bin/ci/${step%% *}.log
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
    exit 1
  fi
  end_step
  echo "== make $step passed in $((SECONDS - began))s"
done
echo "all checks passed in ${SECONDS}s"
