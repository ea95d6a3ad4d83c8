// This program uses the Go API of release 0.1. Its arguments are the admin address and the Kafka address of a
// node, an empty topic with one range, and the node's data directory. It panics if a call fails.
package main

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/drill"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	admin, kafka, topic, dir := adminapi.NewClient(os.Args[1], nil), os.Args[2], os.Args[3], os.Args[4]
	detail := must(admin.Topic(ctx, topic))
	fmt.Println("settings:", topicconfig.BatchLimit(detail.Config), topicconfig.AppendTime(detail.Config))
	fmt.Println("nodes:", must(admin.Nodes(ctx))[0].Name, must(admin.SafeToStop(ctx, "n1")).Safe)
	fmt.Println("pins:", must(admin.Pins(ctx)), adminapi.CheckExposure("0.0.0.0:1", nil, false) != nil)
	fmt.Println("healing:", must(admin.PauseHeal(ctx, "backup")).Why, must(admin.ResumeHeal(ctx)).Paused)
	cfg := drill.Config{Kind: "leader-kill", AtOnce: 2}
	fmt.Println("drill:", cfg.Check(), cfg.AtOnce, drill.Strikes(cfg.Kind), drill.Strikes("repair"))

	acks := write(ctx, kafka, topic)
	leases := drill.NewLeases(time.Now())
	leases.Saw(time.Now(), must(admin.Leases(ctx, topic)))
	spans, breaches, _ := leases.Outcome()
	fmt.Println("leases:", spans[0].Node, breaches)
	fmt.Println("sealed:", must(admin.Seal(ctx, topic, 0, adminapi.SealRequest{})).SealedEnd == int64(len(acks)))
	segment := filepath.Base(must(admin.Segments(ctx, topic, 0, ""))[0].File)
	var path string
	must(0, filepath.WalkDir(dir, func(name string, _ fs.DirEntry, _ error) error {
		if strings.Contains(name, detail.ID) && filepath.Base(name) == segment {
			path = name
		}
		return nil
	}))
	readSegment(ctx, path, acks)
}

// write runs a ledger and an observer.
func write(ctx context.Context, kafka, topic string) []drill.Ack {
	observer := drill.StartObserver(must(kgo.NewClient(kgo.SeedBrokers(kafka), kgo.ConsumeTopics(topic))), topic)
	ledger := drill.StartLedger(must(kgo.NewClient(kgo.SeedBrokers(kafka), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchMaxBytes(2000))),
		drill.LedgerConfig{Run: "run", Ranges: 1, Size: drill.MinPayload, PerSecond: 200})
	await(ctx, func() bool { _, acked := ledger.Counts(); return acked >= 20 })
	err := ledger.Stop(ctx)
	acks := ledger.Since(0)
	sent, _ := ledger.Counts()
	fmt.Println("ledger:", err, sent == int64(len(acks)), ledger.Failed(), ledger.HeldBack())
	await(ctx, func() bool { return observer.Reached()[0] == sent })
	observer.Stop()
	read, _ := observer.Counts()
	fmt.Println("observer:", read == sent, "an empty log breaks", observer.Check(nil)[0].Check)
	return acks
}

// readSegment verifies a sealed segment, and compares its records with the acknowledgements.
func readSegment(ctx context.Context, path string, acks []drill.Ack) {
	must(0, manifest.VerifyPath(ctx, vfs.OS(), path, func(r manifest.Report) {
		fmt.Println("segment:", r.Status == manifest.StatusWhole)
	}))
	var read []drill.Read
	for data := must(os.ReadFile(path)); ; {
		b, rest, err := batch.Next(data)
		if err == io.EOF {
			break
		}
		if must(b, err).IsControl() || b.IsTransactional() || b.Size() > batch.MaxSize {
			panic("not a plain batch")
		}
		for offset := int64(b.BaseOffset()); offset <= int64(b.LastOffset()); offset++ {
			id := must(drill.PayloadID(drill.Payload(uint64(offset)+1, drill.MinPayload)))
			read = append(read, drill.Read{ID: id, Offset: offset})
		}
		data = rest
	}
	lost := drill.CheckPlainLedger(acks, read[1:], nil)
	fmt.Println("checks:", drill.CheckLedger(acks, read, nil), lost[0].Check == drill.K1)
}

func await(ctx context.Context, done func() bool) {
	for !done() {
		time.Sleep(must(10*time.Millisecond, ctx.Err()))
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
