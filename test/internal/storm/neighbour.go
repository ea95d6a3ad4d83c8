package storm

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Neighbour returns a function that commits one offset with franz-go and its default settings. An error fails the test.
func Neighbour(t testing.TB, seeds []string, topic string) (commit func()) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(seeds...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	var offset int64
	return func() {
		offset++
		var offsets kadm.Offsets
		offsets.AddOffset(topic, 0, offset, -1)
		if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), "neighbour", offsets); err != nil {
			t.Errorf("the neighbour's commit of offset %d: %v", offset, err)
		}
	}
}
