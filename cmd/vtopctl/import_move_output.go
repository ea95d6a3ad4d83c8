package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func drawGroupsOfMove(w io.Writer, m *adminapi.ImportMove) {
	if len(m.Groups) > 0 {
		table(w, "GROUP OFFSETS-MOVED OFFSETS-KEPT LAG", m.Groups, func(g adminapi.MovedGroup) row {
			return row{g.Group, g.Offsets, g.Kept, g.Lag}
		})
	}
	drawReasons(w, "notes:", m.Notes)
}

func drawMovedGroups(w io.Writer, m *adminapi.ImportMove) {
	if drawGroupsOfMove(w, m); m.Done {
		fmt.Fprintf(w, "moved %s: start the consumers with this cluster's address\n", phrase.Counted(len(m.Groups), "group"))
	}
}

func drawMovedBack(w io.Writer, m *adminapi.ImportMove) {
	if m.Done {
		fmt.Fprintln(w, "moved back: start the consumers with the source's address")
	}
}

func drawCutOver(w io.Writer, m *adminapi.ImportMove) {
	if drawGroupsOfMove(w, m); m.Forced {
		drawReasons(w, "obstacles that --force accepts:", m.Obstacles)
		drawMissing(w, m)
	}
	var names []string
	for _, t := range m.Topics {
		names = append(names, t.Name)
	}
	if !m.Done {
		drawNames(w, "would be opened: ", names)
		return
	}
	if m.Repeated {
		fmt.Fprintln(w, "an earlier request has made the cut-over, and has moved the groups")
	}
	if drawNames(w, "open to producers: ", names); m.Import == "" {
		return
	}
	if m.Closed > 0 {
		fmt.Fprintf(w, "the import still copies %s\n", phrase.Counted(m.Closed, "topic"))
	}
	fmt.Fprintln(w, "vtopctl status reports clients that stay at the source. If it uses ACLs, keep producers out with:")
	for part := range slices.Chunk(names, 100) {
		fmt.Fprintln(w, "  kafka-acls --bootstrap-server SOURCE --add --deny-principal 'User:*' --operation Write --topic="+
			strings.Join(part, " --topic="))
	}
}

// drawMissing says what a forced cut-over gives up.
func drawMissing(w io.Writer, m *adminapi.ImportMove) {
	fmt.Fprintln(w, "what may be missing (-o json has every range):")
	forced := slices.DeleteFunc(slices.Clone(m.Topics), func(t adminapi.OpenedTopic) bool {
		return !slices.ContainsFunc(t.Ranges, func(r adminapi.OpenedRange) bool { return r.Next > r.Copied })
	})
	table(w, "TOPIC RANGES KNOWN-LAG AGE", forced, func(t adminapi.OpenedTopic) row {
		var progress adminapi.ImportedTopic
		for _, r := range t.Ranges {
			progress.Ranges = append(progress.Ranges, adminapi.ImportedRange{Lag: r.Lag, AgeMS: r.AgeMS})
		}
		sum := display.SumOfImported(progress)
		return row{t.Name, len(t.Ranges), sum.Lag, milliseconds(sum.AgeMS)}
	})
	say := func(text string) { fmt.Fprint(w, wrapped("- ", text)) }
	say("Records: the source had at least KNOWN-LAG more offsets. Any record that is younger than AGE may be lost too, " +
		"and so may topics and partitions from the source's last 30 seconds. With ?, no limit is known.")
	say("Commits: " + display.StagedOffsets(m.OffsetsAt, m.OffsetsExcept) + ". Groups get the records again that they " +
		"have processed since. A group without offsets starts where its auto.offset.reset says.")
	for _, g := range m.Groups {
		if g.Ahead > 0 {
			say(fmt.Sprintf("Group %s has read %s that the copy lacks.", g.Group, display.Counted(g.Ahead, "offset")))
		}
	}
	say("A transaction may be copied in some ranges only, and may not match its group's offsets. Delete the local state " +
		"of Kafka Streams before you start it here.")
}
