package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const usageHelp = `BYTES is the size of one replica, after compression. It includes deleted records until their segment is removed.
TIERED is what only the store has, in addition. RECORDS counts the offsets from the start to the end, so it is an upper
limit (<=) after compaction or transactions. Rates are averages over ten seconds. A question mark means that a node did
not respond.`

func topicListCommand(o *options) *cobra.Command {
	order := "name"
	cmd := &cobra.Command{
		Use: "list", Short: "List the topics with their sizes and rates",
		Long:    "Lists the topics with their sizes and rates.\n\n" + usageHelp,
		Example: "  vtopctl topic list --sort bytes    # the largest topic first", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			topics, err := call(o, cmd, adminapi.ListTopicUsage, adminapi.None{})
			if fleet.HasCode(err, adminapi.CodeNotFound) { // an older vtopd
				var bare []adminapi.Topic
				bare, err = call(o, cmd, adminapi.ListTopics, adminapi.None{})
				topics = make([]adminapi.TopicUsage, len(bare))
				for i, t := range bare {
					topics[i].Topic = t
				}
			}
			if err != nil {
				return err
			}
			if value := display.TopicOrders[order]; value != nil {
				slices.SortStableFunc(topics, func(a, b adminapi.TopicUsage) int {
					return cmp.Compare(value(display.OrUnknown(b.Usage)), value(display.OrUnknown(a.Usage)))
				})
			}
			return o.print(cmd, topics, func(w io.Writer) { drawTopics(w, topics) })
		},
	}
	addSort(cmd, &order, "name", "bytes", "size", "records", "rate", "in", "out", "records-in")
	return cmd
}

// addSort adds --sort, and kubectl's name for it.
func addSort(cmd *cobra.Command, order *string, words ...string) {
	addChoice(cmd, order, "sort", "", "order of the rows, with the largest values first", words...)
	cmd.Flags().AddFlag(aliasFlag(cmd.Flags().Lookup("sort"), "sort-by"))
}

func drawTopics(w io.Writer, topics []adminapi.TopicUsage) {
	var silent []string
	header := "NAME RANGES REPLICAS BYTES RECORDS RECORDS-IN IN OUT"
	tiered := slices.ContainsFunc(topics, func(t adminapi.TopicUsage) bool { return t.Usage != nil && t.TieredBytes > 0 })
	if tiered {
		header += " TIERED"
	}
	table(w, header+" CONFIG", topics, func(t adminapi.TopicUsage) row {
		u := display.OrUnknown(t.Usage)
		silent = append(silent, u.Silent...)
		cells := row{t.Name, t.Ranges, t.Replicas, display.Size(u.Bytes),
			display.RecordCount(u.Records, display.UpperLimit(u)), display.RecordsPerSecond(u.ProducedRecords),
			display.BytesPerSecond(u.ProducedBytes), display.BytesPerSecond(u.FetchedBytes)}
		if tiered {
			cells = append(cells, display.Size(u.TieredBytes))
		}
		return append(cells, configText(t.Config))
	})
	drawSilent(w, silent)
}

func drawSilent(w io.Writer, nodes []string) {
	if len(nodes) > 0 {
		fmt.Fprintf(w, "incomplete: no response from %s\n", strings.Join(slices.Compact(slices.Sorted(slices.Values(nodes))),
			", "))
	}
}

// drawUsage prints the totals of a topic, and those of each range.
func drawUsage(w io.Writer, t *adminapi.TopicDetail) {
	u := t.Usage
	fmt.Fprintf(w, "size %s (%s on all disks), %s %s\n", display.Size(u.Bytes), display.Size(u.DiskBytes),
		display.RecordCount(u.Records, display.UpperLimit(u)), phrase.Plural(u.Records, "record", "records"))
	header := "RANGE BYTES RECORDS RECORDS-IN IN OUT"
	if u.TieredBytes > 0 {
		header += " TIERED"
		fmt.Fprintf(w, "tiered: another %s are only in the store\n", display.Size(u.TieredBytes))
	}
	fmt.Fprintf(w, "in %s (records: %s), out %s; vtopctl client list --recent --topic %s shows the clients\n",
		display.BytesPerSecond(u.ProducedBytes), display.RecordsPerSecond(u.ProducedRecords),
		display.BytesPerSecond(u.FetchedBytes), t.Name)
	drawSilent(w, u.Silent)
	fmt.Fprintln(w)
	table(w, header, t.RangeUsage, func(r adminapi.RangeUsage) row {
		cells := row{display.RangeName(t.Name, r.Range), display.Size(r.Bytes),
			display.RecordCount(r.Records, display.UpperLimit(u)), display.RecordsPerSecond(r.ProducedRecords),
			display.BytesPerSecond(r.ProducedBytes), display.BytesPerSecond(r.FetchedBytes)}
		if u.TieredBytes > 0 {
			cells = append(cells, display.Size(r.TieredBytes))
		}
		return cells
	})
}

// sortRanges orders the ranges of a topic in both of its tables.
func sortRanges(t *adminapi.TopicDetail, order string) {
	value, place := display.TopicOrders[order], map[int32]int{}
	if value == nil {
		return
	}
	slices.SortStableFunc(t.RangeUsage, func(a, b adminapi.RangeUsage) int {
		return cmp.Compare(value(&adminapi.Usage{Size: b.Size, Rates: b.Rates}),
			value(&adminapi.Usage{Size: a.Size, Rates: a.Rates}))
	})
	for i, r := range t.RangeUsage {
		place[r.Range] = i
	}
	slices.SortStableFunc(t.Leases, func(a, b adminapi.Lease) int { return place[a.Range] - place[b.Range] })
}
