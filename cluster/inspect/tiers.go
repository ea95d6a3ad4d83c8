package inspect

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/internal/tiering"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// tierProblems reports the first range for each kind of trouble, because a store that is down affects all.
func (a *Admin) tierProblems(n *cluster.Node, st *fsm.State) (out []adminapi.Problem) {
	troubles := n.Tiering.Troubles()
	for len(troubles) > 0 {
		first, count := troubles[0], 1
		for count < len(troubles) && troubles[count].Kind == first.Kind {
			count++
		}
		where := st.RangeName(first.Range)
		if troubles = troubles[count:]; count > 1 {
			where += " and " + phrase.Counted(count-1, "other range")
		}
		out = append(out, a.tierProblem(n, st, first, where))
	}
	return out
}

func (a *Admin) tierProblem(n *cluster.Node, st *fsm.State, t tiering.Trouble, where string) adminapi.Problem {
	p := adminapi.Problem{Kind: kind.TieringStuck, Subject: "tiering", Hint: "run vtopctl store check"}
	switch t.Kind {
	case tiering.Moving:
		p.Message = fmt.Sprintf("segments of %s cannot leave the disks, and %s: %v", where, a.filling.outlook(n), t.Err)
		p.Hint += "; writes continue until the disks are full"
	case tiering.Copying:
		p.Message = fmt.Sprintf("restored tiered records of %s cannot be copied to this cluster's folder: %v", where, t.Err)
		p.Hint += ". Put a lost object back, or give up its records with vtopctl topic trim"
	default:
		p.Kind, p.Message = kind.TierUnreadable, fmt.Sprintf("tiered records of %s cannot be read: %v", where, t.Err)
		if t.Kind == tiering.Reading {
			p.Message += fmt.Sprintf(" (%s ago)", phrase.Roughly(time.Since(t.At)))
		}
		if archive.Lost(t.Err) {
			p.Hint = fmt.Sprintf("check --store, and that its volume is mounted. Put the object back; the next read or "+
				"backup then ends this report. Or save what is readable, and give up all records up to its end with vtopctl "+
				"topic trim %s --before %d", st.RangeName(t.Range), t.End)
		}
	}
	return p
}

// fillWatch follows the free space of the disk while segments cannot leave it.
type fillWatch struct {
	mu   sync.Mutex
	free trend
}

// observe returns the bytes above the disk's reserve, and by how many they fall each second.
func (w *fillWatch) observe(n *cluster.Node) (room uint64, perSecond float64) {
	stuck := slices.ContainsFunc(n.Tiering.Troubles(),
		func(t tiering.Trouble) bool { return t.Kind == tiering.Moving })
	w.mu.Lock()
	defer w.mu.Unlock()
	if !stuck {
		w.free = trend{}
		return 0, 0
	}
	free, reserve := n.DiskSpace()
	w.free.observe(int64(free), time.Now())
	return free - min(free, reserve), -w.free.perSecond()
}

func (w *fillWatch) outlook(n *cluster.Node) string {
	room, perSecond := w.observe(n)
	const year = 365 * 24 * time.Hour
	switch seconds := float64(room) / perSecond; {
	case room == 0:
		return "this node's disk is full"
	case perSecond <= 0 || seconds > year.Seconds():
		return "this node's disk has room for " + humanize.IBytes(room)
	default:
		return fmt.Sprintf("this node's disk will be full in about %s (%s are left)",
			phrase.Roughly(time.Duration(seconds*float64(time.Second))), humanize.IBytes(room))
	}
}

// namedTopics is the number of topics that a note about tiering names.
const namedTopics = 5

func listTopicNames(names []string) string {
	if more := len(names) - namedTopics; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:namedTopics], ", "), more)
	}
	return strings.Join(names, ", ")
}

// tierNotes names the topics whose settings for tiering cannot work, and a running copy. Those are no problems: release
// 0.3 accepts such settings, and calls the cluster healthy.
func tierNotes(n *cluster.Node) (notes []string) {
	st, off := n.State(), n.Tiering.WhyOff()
	var reasons []string
	byReason := map[string][]string{}
	for t := range st.Topics() {
		why := whyNotTiered(st, t, off)
		if why != "" && byReason[why] == nil {
			reasons = append(reasons, why)
		}
		byReason[why] = append(byReason[why], t.Name)
	}
	for _, why := range reasons[:min(len(reasons), namedTopics)] {
		notes = append(notes, fmt.Sprintf("The settings for tiering of %s cannot work: %s", listTopicNames(byReason[why]),
			why))
	}
	if borrowed := borrowedBytes(st); borrowed > 0 {
		notes = append(notes, humanize.IBytes(uint64(borrowed))+" of restored tiered records wait for their copy to this "+
			"cluster's folder: keep the restored backup")
	}
	return notes
}

// whyNotTiered returns "" if the topic's settings for tiering are obeyed.
func whyNotTiered(st *fsm.State, t *fsm.Topic, off error) string {
	if topicconfig.ParseTiering(t.Settings()).Enabled {
		if err := cmp.Or(topicconfig.CheckTiering(t.Settings()), off); err != nil {
			return err.Error()
		}
	} else if st.TieredCount() > 0 && st.TieredBytes(t.ID) > 0 && topicconfig.Parse(t.Settings()).Compact {
		return "compaction waits until no tiered record is left"
	} else if err := defaults.CheckLocalLimits(t.Config, t.Settings()); err != nil {
		return err.Error()
	}
	return ""
}

func borrowedBytes(st *fsm.State) (bytes int64) {
	if st.TieredCount() > 0 {
		for r := range st.Ranges() {
			bytes += r.Tier.Borrowed
		}
	}
	return bytes
}

// finalizeNotes says what the feature level of tiering means for topics that have asked for it. level is the one before
// an upgrade is finalized.
func finalizeNotes(n *cluster.Node, level fsm.Level) []string {
	var names []string
	for t := range n.State().Topics() {
		if topicconfig.ParseTiering(t.Settings()).Enabled && !topicconfig.Parse(t.Settings()).Compact {
			names = append(names, t.Name)
		}
	}
	if len(names) == 0 || feature.Enabled(feature.Tiering, level) {
		return nil
	}
	when := ""
	if n.Backups.Store == nil {
		when = ", once the nodes have a --store"
	}
	return []string{fmt.Sprintf("From feature level %d, topics with remote.storage.enable=true will be tiered%s: %s. "+
		"Only the store then has their segments beyond local.retention.ms and local.retention.bytes. To prevent that, "+
		"set remote.storage.enable=false", feature.Tiering.Level(), when, listTopicNames(names))}
}

// withTiered puts the tiered segments of a range in front of those of a replica.
func withTiered(st *fsm.State, r *fsm.Range, local []storage.SegmentInfo) (out []storage.SegmentInfo) {
	for seg := range st.TieredFrom(r.ID, 0) {
		out = append(out, storage.SegmentInfo{Base: seg.Base, End: seg.End, Bytes: seg.Bytes, State: storage.SegmentSealed})
	}
	return append(out, aboveTier(r, local)...)
}

// aboveTier leaves out the segments that are tiered, but not deleted yet.
func aboveTier(r *fsm.Range, local []storage.SegmentInfo) []storage.SegmentInfo {
	return slices.DeleteFunc(local, func(seg storage.SegmentInfo) bool {
		return r.Tiered() && seg.End <= r.LogStart && seg.State != storage.SegmentTail
	})
}

// tieredSegments describes the segments of a range that only the store has.
func tieredSegments(st *fsm.State, r *fsm.Range) []adminapi.Segment {
	out := []adminapi.Segment{}
	for seg := range st.TieredFrom(r.ID, 0) {
		out = append(out, adminapi.Segment{Base: int64(seg.Base), End: int64(seg.End), SizeBytes: seg.Bytes,
			State: adminapi.SegmentTiered, Root: hex.EncodeToString(seg.Root[:]), Catalogued: true,
			SealedAt: time.UnixMilli(seg.SealedAt).UTC(), File: archive.Places(st.Cluster().ID, seg)[0].Key})
	}
	return out
}

// maxTieredTopics limits the topics that have series of their own (I13). Further ones are added up.
const maxTieredTopics, otherTopics = 1000, "(other)"

var (
	descTieredBytes = desc("tier_store_bytes",
		"Bytes that only the store has, of the ranges of a tiered topic that this node leads.", "topic")
	descLocalBytes = desc("tier_local_bytes", "Bytes of the same ranges on this node's disk.", "topic")
)

func (c *Collector) collectTiers(state *fsm.State, out scrape) {
	out.gauge("tier_segments", float64(state.TieredCount()), "Segments of the cluster that only the store has.")
	out.gauge("tier_failures", float64(len(c.node.Tiering.Troubles())),
		"Ranges for which this node cannot read tiered records, or cannot move or copy segments to the store.")
	out.counter("tier_read_bytes_total", c.node.Engine().TieredReadBytes(),
		"Bytes of tiered segments that this node has downloaded for clients.")
	type sizes struct{ store, local int64 }
	byTopic := map[string]sizes{}
	for t := range state.Topics() {
		if !topicconfig.ParseTiering(t.Settings()).Enabled && (state.TieredCount() == 0 || state.TieredBytes(t.ID) == 0) {
			continue
		}
		name := t.Name
		if len(byTopic) >= maxTieredTopics {
			name = otherTopics
		}
		sum := byTopic[name]
		for r := range state.RangesOfTopic(t.ID) {
			if r.Lease.Holder != c.node.Self() {
				continue
			}
			sum.store += r.Tier.Bytes
			segments, _ := c.node.Segments(r.ID) // a replica that is not open yet has none
			for _, seg := range aboveTier(r, segments) {
				sum.local += seg.Bytes
			}
		}
		byTopic[name] = sum
	}
	for name, sum := range byTopic {
		out <- prometheus.MustNewConstMetric(descTieredBytes, prometheus.GaugeValue, float64(sum.store), name)
		out <- prometheus.MustNewConstMetric(descLocalBytes, prometheus.GaugeValue, float64(sum.local), name)
	}
}
