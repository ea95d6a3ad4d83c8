package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/internal/aside"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/registrytopic"
	"github.com/vtop-log/vtop/internal/base/volatile"
	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/internal/service/queues"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// notes returns what an operator should know, although the cluster is healthy.
func (d Diagnosis) notes() (out []string) {
	if note := d.bootstrapNote(); note != "" {
		out = append(out, note)
	}
	if topics := d.topicsWithLowMinimum(); len(topics) > 0 {
		out = append(out, fmt.Sprintf("%s of %s %s", topicconfig.MinInsyncReplicas, phrase.SomeOf(topics),
			defaults.MajorityApplies))
	}
	if b := describePause(d.State.Balance()); b.Paused {
		out = append(out, fmt.Sprintf("Balancing is paused since %s: %s. vtopctl balance resume continues it",
			b.Since.Format(time.RFC3339), b.Why))
	}
	return slices.Concat(d.volatileNotes(), out, d.roomNotes(), d.slowDiskNotes(), queues.LetterNotes(d.State),
		queues.GivenUpNotes(d.State), d.registryNotes())
}

func (d Diagnosis) registryNotes() []string {
	t, exists := d.State.TopicByName(registrytopic.Name)
	if !exists {
		return nil
	}
	topic := DescribeTopic(d.State, t)
	return registrytopic.Warnings(registrytopic.Topic{Settings: t.Settings(), Replicas: topic.ReplicationFactor,
		Nodes: d.ActiveNodes(), CanProtect: feature.Enabled(feature.DeletionProtection, d.State.Cluster().Level)})
}

// topicsWithLowMinimum returns the topics whose min.insync.replicas is below their majority.
func (d Diagnosis) topicsWithLowMinimum() (names []string) {
	for t := range d.State.Topics() {
		r, ok := d.State.Range(vtop.Range{Topic: t.ID})
		if ok && (defaults.Layers{Topic: t.Config, Replicas: int(r.Factor)}).MinimumBelowMajority() {
			names = append(names, t.Name)
		}
	}
	slices.Sort(names)
	return names
}

// addSetAside adds up what the nodes have set aside. It is no problem, but gets a note, except for the small files
// that ordinary elections leave.
func (d Diagnosis) addSetAside(s *adminapi.Status) {
	var all adminapi.SetAsideSummary
	var nodes []string
	for _, name := range slices.Sorted(maps.Keys(d.Locals)) {
		own := d.Locals[name].SetAside
		if own == nil {
			continue
		}
		all = adminapi.SetAsideSummary{Count: all.Count + own.Count, Bytes: all.Bytes + own.Bytes,
			DeletableBytes: all.DeletableBytes + own.DeletableBytes, Items: append(all.Items, own.Items...)}
		if slices.ContainsFunc(own.Items, func(i adminapi.SetAside) bool { return i.Cause != string(aside.RaftEntries) }) {
			nodes = append(nodes, string(name))
		}
	}
	if all.Count > 0 {
		s.SetAside = &all
	}
	if len(nodes) == 0 {
		return
	}
	next := "vtopctl aside list says why they are kept"
	if all.DeletableBytes > 0 {
		next = fmt.Sprintf("vtopctl aside list shows them, and vtopctl aside prune deletes the %s that may go",
			humanize.IBytes(uint64(all.DeletableBytes)))
	}
	s.Notes = append(s.Notes, fmt.Sprintf("Files of %s are set aside on %s. %s", humanize.IBytes(uint64(all.Bytes)),
		phrase.SomeOf(nodes), next))
}

// volatileNotes has one note for each setting that leads to a directory in memory, with all such nodes.
func (d Diagnosis) volatileNotes() (out []string) {
	for _, setting := range []string{volatile.DataDir, volatile.JournalDir, volatile.Store} {
		if places := d.volatilePlaces(setting); len(places) > 0 {
			out = append(out, fmt.Sprintf("In memory, so %s: %s of %s. To fix that, %s", volatile.Loss(setting), setting,
				strings.Join(places, "; "), volatile.Remedy(setting)))
		}
	}
	return out
}

// volatilePlaces lists the directories with their nodes. Nodes with the same path and file system share an entry.
func (d Diagnosis) volatilePlaces(setting string) (places []string) {
	nodes := map[string][]string{}
	for _, name := range lookup.Members(d.State) {
		local := d.Locals[name]
		if local == nil {
			continue
		}
		for _, dir := range local.VolatileDirs {
			if dir.Setting != setting {
				continue
			}
			place := fmt.Sprintf("%s, %s", dir.Path, dir.FileSystem)
			if nodes[place] == nil {
				places = append(places, place)
			}
			nodes[place] = append(nodes[place], string(name))
		}
	}
	for i, place := range places {
		places[i] = fmt.Sprintf("%s (%s)", phrase.AllOf(nodes[place]), place)
	}
	return places
}
