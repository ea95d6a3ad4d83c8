package vtoptest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/internal/base/doctest"
	"github.com/vtop-log/vtop/vtoptest"
)

func TestFailover(t *testing.T) {
	cluster := vtoptest.Start(t, vtoptest.Config{})
	cluster.CreateTopic(t, "orders", 1)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Brokers()...), kgo.MetadataMinAge(250*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	for range 3 {
		leader := cluster.Leader(t, "orders", 0)
		leader.Kill()
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		leader.Restart(t)
	}
}

func TestDocs_ShowTheTestAbove(t *testing.T) {
	_, shown, _ := strings.Cut(doctest.Read(t, "docs/applications.md"), "```go\n")
	shown, _, _ = strings.Cut(shown, "```")
	if shown == "" || !strings.Contains(doctest.Read(t, "vtoptest/manual_test.go"), shown) {
		t.Errorf("the manual shows a test that does not run here:\n%s", shown)
	}
}
