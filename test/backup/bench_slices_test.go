//go:build cluster

package backup

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
)

// After a week of few writes, a range has about 40 merged slices and 24 in packs. Without packs, it has 1 to 16 slices.
const weekRanges, weekMerged, weekPacked, weekWithoutPacks = 300, 40, 24, 8

// weekShrink lowers the size of a slice in a pack to 256 bytes.
const weekShrink = 16 << 10

// weekValues returns the records that a range gets before a point. Those of a merged slice are too large for a pack.
func weekValues(point int) []string {
	if point < weekMerged {
		return []string{strings.Repeat("x", 300), "y"} // a pack takes a single batch of any size
	}
	return []string{"y"}
}

// backUpWeek leaves the slices of a week in a store.
func backUpWeek(b *testing.B, url string) {
	s := openStore(b, url, 0)
	n := startNodeWith(b, archive.Settings{Store: s, Interval: 24 * time.Hour, Keep: 24 * time.Hour, Shrink: weekShrink})
	ranges := n.createRanges("bulk1", weekRanges)
	for point := range weekMerged + weekPacked {
		parallel.For(len(ranges), len(ranges), func(i int) { n.write(ranges[i], weekValues(point)...) })
		n.routinePoint()
	}
}

// backUpWeekWithoutPacks has an older release back up the same records.
func backUpWeekWithoutPacks(b *testing.B, url, bin string) {
	c := harness.Start(b, harness.Options{Nodes: 1, Bin: bin, Flags: storeFlags(b, url, "--backup-interval", "24h")})
	createTopic(c, "bulk1", weekRanges)
	cl := client(c, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DisableIdempotentWrite())
	for point := range weekMerged + weekPacked {
		for _, value := range weekValues(point) {
			var records []*kgo.Record
			for i := range int32(weekRanges) {
				records = append(records, &kgo.Record{Topic: "bulk1", Partition: i, Key: []byte("k"),
					Value: []byte(value)})
			}
			must(0, cl.ProduceSync(b.Context(), records...).FirstErr())
		}
		if (point+1)%((weekMerged+weekPacked)/weekWithoutPacks) == 0 {
			ctl(c, 0, "backup", "now")
		}
	}
	cl.Close()
	destroy(c)
}

// BenchmarkRestoreSlices compares a restore of 300 ranges with the slices of a week into three nodes, with that of the
// last release without packs. Each build restores its own backup. It reports medians.
func BenchmarkRestoreSlices(b *testing.B) {
	type build struct{ name, bin, url string }
	old := release.LastWithout(feature.Packs)
	builds := []build{{"this", "", b.TempDir()}, {old.Number, old.Binaries(b), b.TempDir()}}
	backUpWeek(b, builds[0].url)
	backUpWeekWithoutPacks(b, builds[1].url, builds[1].bin)
	f := figures{}
	for _, build := range builds {
		f.add(build.name+"-slices/range", float64(openStore(b, build.url, 0).lastPoint().Weight()/weekRanges-1))
	}
	for range 3 {
		took := map[string]float64{}
		for _, build := range builds {
			c := harness.Start(b, harness.Options{Nodes: 3, Bin: build.bin, Flags: storeFlags(b, "")})
			settle()
			took[build.name] = seconds(func() { (&bench{B: b}).restoreInto(c, build.url) })
			f.add(build.name+"-s", took[build.name])
			destroy(c)
		}
		f.add("of-"+old.Number, took["this"]/took[old.Number])
		slices.Reverse(builds)
	}
	f.report(b)
}
