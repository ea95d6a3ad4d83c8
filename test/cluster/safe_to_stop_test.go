//go:build cluster

package cluster

import (
	"testing"

	"github.com/vtop-log/vtop/test/harness"
)

// Each check would wait for an hour if it took a small topic for something that passes.
func TestSafeToStop_NamesTheTopicAndTheChoice(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3})
	n1 := c.Nodes[0]
	createTopic(t, c, "pairs", 3, 2)
	createTopic(t, c, "singles", 3, 1)
	check := []string{"node", "safe-to-stop", "n1", "--wait", "1h"}
	for _, text := range []string{"topic pairs has 2 replicas", "'vtopctl topic alter singles --replicas 3'",
		"--pause-topics pairs", "Waiting does not help"} {
		wantCtl(t, n1, 1, text, check...)
	}
	wantCtl(t, n1, 1, "singles cannot spare it", append(check, "--pause-topics", "pa*")...)
	wantCtl(t, n1, 0, "will pause\nkeep its disk", append(check, "--pause-topics", "pairs,singles")...)

	c.MustCtl("topic", "alter", "pairs", "--replicas", "3", "--no-wait")
	wantCtl(t, n1, 0, "only singles will pause", append(check, "--pause-topics", "singles")...)

	c.Nodes[1].Kill()
	wantCtl(t, n1, 1, "bring the other voters back", "node", "safe-to-stop", "n1", "--wait", "2s", "--pause-topics", "*")
	c.Nodes[1].Start()
	wantCtl(t, n1, 0, "may be stopped", append(check, "--pause-topics", "*")...)
}

func TestSafeToStop_TooFewNodes(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1})
	createTopic(t, c, "orders", 1, 1)
	for _, text := range []string{"the cluster has 1 active node", "Add nodes until three are active and run"} {
		wantCtl(t, c.Nodes[0], 1, text, "node", "safe-to-stop", "n1", "--wait", "1h")
	}
}
