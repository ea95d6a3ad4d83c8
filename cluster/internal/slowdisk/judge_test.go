package slowdisk

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/vtop-log/vtop"
)

const quick, slow, beat = 2 * time.Millisecond, 500 * time.Millisecond, 200 * time.Millisecond

// disks returns the sync time of a node. at is the time since the start, and demoted the node that is demoted then.
type disks func(node int, at time.Duration, demoted vtop.NodeName) time.Duration

func name(node int) vtop.NodeName { return vtop.NodeName(fmt.Sprint("n", node)) }

// play returns each change of the demoted node, as "node@second". Nobody is "-".
func play(j *Judge, nodes int, length time.Duration, sync disks) (changes []string) {
	for at := time.Duration(0); at < length; at += beat {
		before, syncs := j.Demoted(), map[vtop.NodeName]time.Duration{}
		for n := 1; n <= nodes; n++ {
			syncs[name(n)] = sync(n, at, before)
		}
		if j.Observe(time.Hour+at, syncs); j.Demoted() != before {
			changes = append(changes, fmt.Sprintf("%s@%d", max(j.Demoted(), "-"), int(at.Seconds())))
		}
	}
	return changes
}

func slowIf(condition bool) time.Duration {
	if condition {
		return slow
	}
	return quick
}

func during(at time.Duration, from, to int) bool {
	return at >= time.Duration(from)*time.Second && at < time.Duration(to)*time.Second
}

func TestJudge_Demotions(t *testing.T) {
	type at = time.Duration
	type node = vtop.NodeName
	for _, tc := range []struct {
		name  string
		nodes int
		sync  disks
		want  []string
	}{
		{"one disk is slow for a while", 3, func(n int, at at, _ node) at { return slowIf(n == 1 && during(at, 10, 40)) },
			[]string{"n1@14", "-@129"}},
		{"a short hiccup now and then", 3, func(n int, at at, _ node) at {
			return slowIf(n == 1 && at%(20*time.Second) < 3e9)
		}, nil},
		{"a disk that stutters", 3, func(n int, at at, _ node) at { return slowIf(n == 1 && at%(2*time.Second) >= 1e9) },
			[]string{"n1@13"}},
		{"slow every other minute", 3, func(n int, at at, _ node) at { return slowIf(n == 1 && at/time.Minute%2 == 1) },
			[]string{"n1@64"}},
		{"slow every fourth minute", 3, func(n int, at at, _ node) at { return slowIf(n == 1 && at/time.Minute%4 == 1) },
			[]string{"n1@64", "-@209", "n1@304", "-@539", "n1@544"}},
		{"all disks are slow", 3, func(_ int, at at, _ node) at { return slowIf(at > 10e9) }, nil},
		{"two of three are slow", 3, func(n int, at at, _ node) at { return slowIf(n > 1 && at > 10e9) }, nil},
		{"two of five are slow", 5, func(n int, at at, _ node) at { return slowIf(n > 3 && at > 10e9) }, []string{"n4@15"}},
		{"a disk that is slower, but still quick", 3, func(n int, _ at, _ node) at {
			return []at{Long, quick, quick}[n-1]
		}, nil},
		{"a single node", 1, func(int, at, node) at { return slow }, nil},
		{"the others report nothing", 3, func(n int, _ at, _ node) at { return []at{slow, 0, 0}[n-1] }, nil},
		{"one disk after the other", 3, func(n int, at at, _ node) at { return slowIf(during(at, 30*n, 30*n+30)) },
			[]string{"n1@34", "n2@64", "n3@94", "-@209"}},
		{"short spells on one disk after the other", 3, func(n int, at at, _ node) at {
			return slowIf(during(at, 12*n, 12*n+9))
		}, []string{"n1@16", "n2@28", "n3@40", "-@134"}},
		{"a second disk joins the first", 3, func(n int, at at, _ node) at { return slowIf(n < 3 && during(at, 30*n, 1e4)) },
			[]string{"n1@34"}},
		{"the slowness follows the leases", 3, func(n int, at at, demoted node) at {
			return slowIf(at > 10e9 && (n == 1) == (demoted != "n1") && n < 3)
		}, []string{"n1@15", "n2@20", "-@110", "n1@295", "n2@300", "-@480", "n1@845", "n2@850"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if got := play(&Judge{}, tc.nodes, 20*time.Minute, tc.sync); !slices.Equal(got, tc.want) {
				t.Errorf("demoted %v, want %v", got, tc.want)
			}
		})
	}
}

func TestJudge_VerdictEndsBeforeTheDemotion(t *testing.T) {
	j := &Judge{}
	play(j, 3, time.Minute, func(n int, at time.Duration, _ vtop.NodeName) time.Duration {
		return slowIf(n == 1 && at < 30*time.Second)
	})
	if v := j.Verdict("n1"); v.Slow || v.Long || !v.Avoided() || v.Returns.Round(time.Second) != time.Minute {
		t.Errorf("got %+v, want a normal disk whose node returns in a minute", v)
	}
	j.Observe(2*time.Hour, map[vtop.NodeName]time.Duration{"n2": quick})
	if j.Demoted() != "" || j.Verdict("n1") != (Verdict{}) {
		t.Error("a node that has left the cluster is still known")
	}
}

// However the disks behave, no demotion is taken back within seconds.
func TestJudge_NeverFlaps(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		nodes := rapid.IntRange(1, 5).Draw(t, "nodes")
		period := time.Duration(rapid.IntRange(1, 120).Draw(t, "seconds")) * time.Second
		pattern := rapid.SliceOfN(rapid.IntRange(0, 1<<nodes-1), 1, 8).Draw(t, "slow nodes")
		j, last := &Judge{}, map[vtop.NodeName]time.Duration{}
		var demoted vtop.NodeName
		play(j, nodes, 10*time.Minute, func(n int, at time.Duration, now vtop.NodeName) time.Duration {
			if now != demoted && demoted != "" && at-last[demoted] < patience {
				t.Fatalf("%s was demoted for only %s", demoted, at-last[demoted])
			}
			if now != demoted {
				demoted, last[now] = now, at
			}
			return slowIf(pattern[int(at/period)%len(pattern)]>>(n-1)&1 == 1)
		})
	})
}
