package audit

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// If the cluster is slower than the ledger, the writer nearly always waits for buffer space. Pause must still get its
// turn.
func TestLedger_PausesWhileTheBufferIsFull(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	cluster.ControlKey(kmsg.Produce.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		time.Sleep(20 * time.Millisecond)
		return nil, nil, false
	})
	client, err := kgo.NewClient(append(ProducerOptions("t", 1), kgo.SeedBrokers(cluster.ListenAddrs()...))...)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	l := StartLedger(client, LedgerConfig{Size: 100})
	for l.Count() == 0 && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	if err := l.Pause(ctx); err != nil {
		t.Fatal(err)
	}
	if sent, _ := l.Sent(); int(sent) != l.Count() {
		t.Errorf("%d records were sent, but %d acknowledged", sent, l.Count())
	}
	l.Resume()
	if err := l.Stop(ctx); err != nil {
		t.Error(err)
	}
}
