package fsm

import (
	"fmt"
	"testing"
	"time"
)

// 1000 consumers, each in its own group, that each commit one range: the commits of one moment in a busy cluster.
func BenchmarkApply_CommitsOf1000Groups(b *testing.B) {
	s := bigState(b, 1000)
	slots := grantAllSlots()
	s, _ = s.Apply(s.Index()+1, slots)
	m := New(Options{})
	m.Replace(s)
	for sequence := uint64(1); b.Loop(); sequence++ {
		cmd := &UpdateGroups{Node: "n1", Incarnation: 1, Sequence: sequence}
		for i := range 1000 {
			item := GroupItem{Group: fmt.Sprint("group-", i), Epoch: 1,
				PutOffsets: []GroupOffset{{Range: rangeID(1, int32(i)), Offset: 7}}}
			if sequence == 1 {
				item.Header = &GroupHeader{Kind: GroupClassic}
			}
			cmd.Items = append(cmd.Items, item)
		}
		m.ApplyCommands(m.Applied()+1, cmd)
	}
}

// Each entry has one commit of 300 offsets. Its cost should not depend on the number of groups.
func BenchmarkApply_LargeCommits(b *testing.B) {
	for _, groups := range []int{10, 1500} {
		b.Run(fmt.Sprint(groups, " groups"), func(b *testing.B) {
			slots := grantAllSlots()
			m := New(Options{})
			m.Replace(bigState(b, 1000))
			m.ApplyCommands(m.Applied()+1, slots)
			item := GroupItem{Epoch: 1, Header: &GroupHeader{Kind: GroupClassic}}
			for i := range int32(300) {
				item.PutOffsets = append(item.PutOffsets, GroupOffset{Range: rangeID(1, i), Offset: 7})
			}
			commit := func() {
				index := m.Applied() + 1
				item.Group = fmt.Sprint("group-", index%uint64(groups))
				out := m.ApplyCommands(index, &UpdateGroups{Node: "n1", Incarnation: 1, Sequence: index, Items: []GroupItem{item}})
				if err := out[0].Items[0].Err(); err != nil {
					b.Fatal(err)
				}
			}
			for range groups {
				commit()
			}
			item.Header = nil
			for b.Loop() {
				commit()
			}
			began := time.Now()
			m.ApplyCommands(m.Applied()+1, &DeleteTopic{ID: item.PutOffsets[0].Range.Topic})
			b.ReportMetric(time.Since(began).Seconds(), "s/deletion-of-the-topic")
		})
	}
}

func grantAllSlots() *GrantCoordinators {
	slots := &GrantCoordinators{}
	for slot := range Slot(GroupSlots) {
		slots.Items = append(slots.Items, CoordinatorGrant{Slot: slot, Holder: "n1", Incarnation: 1})
	}
	return slots
}
