package main

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/transport/adminapi"
)

const usageHelp = `BYTES is the size of one replica, after compression. It includes deleted records until their segment is removed.
RECORDS counts the offsets from the start to the end, so it is an upper limit (<=) for a compacted topic. Rates are
averages over ten seconds. A question mark means that a node did not respond.`

// topicOrders has the values by which topics can be sorted, the largest first.
var topicOrders = map[string]func(*adminapi.Usage) float64{
	"bytes":   func(u *adminapi.Usage) float64 { return float64(u.Bytes) },
	"size":    func(u *adminapi.Usage) float64 { return float64(u.Bytes) },
	"records": func(u *adminapi.Usage) float64 { return float64(u.Records) },
	"rate":    func(u *adminapi.Usage) float64 { return u.ProducedBytes + u.FetchedBytes },
	"in":      func(u *adminapi.Usage) float64 { return u.ProducedBytes },
	"out":     func(u *adminapi.Usage) float64 { return u.FetchedBytes },

	"records-in": func(u *adminapi.Usage) float64 { return u.ProducedRecords },
}

func topicListCommand(o *options) *cobra.Command {
	order := "name"
	cmd := &cobra.Command{
		Use: "list", Short: "List the topics with their sizes and rates",
		Long:    "Lists the topics with their sizes and rates.\n\n" + usageHelp,
		Example: "  vtopctl topic list --sort bytes    # the largest topic first", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			topics, err := call(o, cmd, adminapi.ListTopicUsage, adminapi.None{})
			if hasCode(err, adminapi.CodeNotFound) { // an older vtopd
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
			if value := topicOrders[order]; value != nil {
				slices.SortStableFunc(topics, func(a, b adminapi.TopicUsage) int {
					return cmp.Compare(value(orUnknown(b.Usage)), value(orUnknown(a.Usage)))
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

func orUnknown(u *adminapi.Usage) *adminapi.Usage {
	const unknown = adminapi.Unknown
	return cmp.Or(u, &adminapi.Usage{Size: adminapi.Size{Bytes: unknown, DiskBytes: unknown, Records: unknown},
		Rates: adminapi.Rates{ProducedRecords: unknown, ProducedBytes: unknown, FetchedBytes: unknown}})
}

func drawTopics(w io.Writer, topics []adminapi.TopicUsage) {
	var silent []string
	table(w, "NAME RANGES REPLICAS BYTES RECORDS RECORDS-IN IN OUT CONFIG", topics, func(t adminapi.TopicUsage) row {
		u := orUnknown(t.Usage)
		silent = append(silent, u.Silent...)
		return row{t.Name, t.Ranges, t.Replicas, size(u.Bytes), recordCount(u.Records, u.Compacted),
			recordsPerSecond(u.ProducedRecords), bytesPerSecond(u.ProducedBytes), bytesPerSecond(u.FetchedBytes),
			configText(t.Config)}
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
	fmt.Fprintf(w, "size %s (%s on all disks), %s records\n", size(u.Bytes), size(u.DiskBytes),
		recordCount(u.Records, u.Compacted))
	fmt.Fprintf(w, "in %s (records: %s), out %s; vtopctl client list --recent --topic %s shows the clients\n",
		bytesPerSecond(u.ProducedBytes), recordsPerSecond(u.ProducedRecords), bytesPerSecond(u.FetchedBytes), t.Name)
	drawSilent(w, u.Silent)
	fmt.Fprintln(w)
	table(w, "RANGE BYTES RECORDS RECORDS-IN IN OUT", t.RangeUsage, func(r adminapi.RangeUsage) row {
		return row{rangeName(t.Name, r.Range), size(r.Bytes), recordCount(r.Records, u.Compacted),
			recordsPerSecond(r.ProducedRecords), bytesPerSecond(r.ProducedBytes), bytesPerSecond(r.FetchedBytes)}
	})
}

// sortRanges orders the ranges of a topic in both of its tables.
func sortRanges(t *adminapi.TopicDetail, order string) {
	value, place := topicOrders[order], map[int32]int{}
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

func recordCount(n int64, compacted bool) string {
	if compacted && n > 0 {
		return "<=" + number(n)
	}
	return number(n)
}

func bytesPerSecond(rate float64) string {
	if rate < 0 {
		return "?"
	}
	return size(int64(math.Round(rate))) + "/s"
}

func recordsPerSecond(rate float64) string {
	switch {
	case rate < 0:
		return "?"
	case rate < 10:
		return humanize.Ftoa(math.Round(rate*10)/10) + "/s"
	}
	return fmt.Sprintf("%.0f/s", rate)
}
