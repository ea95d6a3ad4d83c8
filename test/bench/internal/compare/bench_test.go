//go:build cluster

package compare

import (
	"os"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/bench/internal/relay"
	"github.com/vtop-log/vtop/test/bench/internal/volume"
	"github.com/vtop-log/vtop/test/internal/release"
)

func TestMain(m *testing.M) {
	relay.Main()
	volume.Main()
	m.Run()
}

// BenchmarkQuick is make bench-quick. Each row has new servers, so its figures don't depend on the other rows.
func BenchmarkQuick(b *testing.B) {
	plan := ReadPlan(b, Rows, 7)
	name, bin := "baseline", os.Getenv("VTOP_BASELINE")
	if bin == "" {
		name, bin = "release "+release.Latest().Number, release.Latest().Binaries(b)
	}
	for _, row := range plan.Rows {
		plan.Rows = []Row{row}
		b.Run(row.Name, func(b *testing.B) {
			deadline := time.Now().Add(QuickLimit)
			// The other build starts first, so that a wrong BASELINE prints only its own logs.
			other := build{name, bin, plan.SyncDelay}.start(b, row.setup())
			systems := []*System{build{"vtop", "", plan.SyncDelay}.start(b, row.setup()), other}
			if plan.SyncDelay == 0 && row.setup() == plainSetup {
				systems = append(systems, StartRelay(b))
			}
			plan.Run(b, deadline, systems...)
		})
	}
}

// BenchmarkKafka is make bench-peers PEER=kafka. The servers of a setup run only during its rows.
func BenchmarkKafka(b *testing.B) {
	all := ReadPlan(b, KafkaRows(), 5)
	if plan := all.only(plainSetup); len(plan.Rows) > 0 {
		b.Run("plain", func(b *testing.B) {
			deadline := time.Now().Add(PeerLimit)
			plain, syncing := StartApache(b)
			plan.Run(b, deadline, StartVtop(b, "vtop", ""), plain, syncing)
		})
	}
	for _, how := range []setup{secureSetup, cloudSetup} {
		if plan := all.only(how); len(plan.Rows) > 0 && !b.Failed() {
			b.Run(plan.Rows[0].Name, func(b *testing.B) {
				plain, syncing := startSecureApache(b, how)
				warmProduction(b, plain, syncing, plan.Warm)
				ours := build{name: "vtop"}.start(b, how)
				plan.Run(b, time.Now().Add(ProductionLimit), ours, plain, syncing)
			})
		}
	}
}

// BenchmarkQueueRate is the part "rate" of make bench-queues. It has no time for Kafka with sync.
func BenchmarkQueueRate(b *testing.B) {
	plan := ReadPlan(b, QueueRows, 5)
	plain, _ := StartApache(b)
	warmQueues(b, plain, plan.Warm)
	plain.warm = nil // no row needs the mixed work
	ours := StartVtop(b, "vtop", "")
	plan.Run(b, time.Now().Add(QueueLimit), ours, plain)
}
