package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/transport/adminapi"
)

func wantOnScreen(t *testing.T, text string, parts ...string) {
	t.Helper()
	for line := range strings.SplitSeq(text, "\n") {
		if len(line) > 120 {
			t.Errorf("%d columns: %s", len(line), line)
		}
	}
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from:\n%s", part, text)
		}
	}
}

func TestStatus_FitsOneScreenAndAllListsEverything(t *testing.T) {
	s := &adminapi.Status{Ready: true, Summary: "the first line"}
	long := strings.Repeat("a long text ", 15)
	for i := range 30 {
		s.Nodes = append(s.Nodes, adminapi.Node{Name: fmt.Sprint("node-", i), Starting: true})
		s.Problems = append(s.Problems, adminapi.Problem{Subject: fmt.Sprint("problem-", i), Message: long})
		s.Causes = slices.Insert(s.Causes, 0, adminapi.Cause{Message: fmt.Sprint("cause-", i), Hint: long,
			Symptoms: slices.Repeat([]string{long}, i)})
		var short, all strings.Builder
		drawStatus(&short, s, nil, false)
		drawStatus(&all, s, nil, true)
		if text := short.String(); height(text) > screenHeight || !strings.HasPrefix(text, "the first line\n") ||
			!strings.Contains(text, "cause-0") && !strings.Contains(text, "more cause") {
			t.Errorf("%d causes:\n%s", i+1, text)
		}
		wantOnScreen(t, short.String(), s.Causes[0].Message)
		wantOnScreen(t, all.String(), "cause-0", s.Nodes[i].Name, s.Problems[i].Subject)
	}
}

func TestStatus_NamesNodesThatAreRunning(t *testing.T) {
	s := &adminapi.Status{Node: "n1", Nodes: []adminapi.Node{{Name: "n3", Starting: true, UptimeMS: 3200}}}
	wantOnScreen(t, statusHead(s, []string{"n2"}), "n3 started 3 s ago and is catching up",
		"vtopctl reaches n2, but n1 does not")
}

func TestTable_FitsTheScreenAndKeepsEveryCell(t *testing.T) {
	for size := 1; size < 100; size++ {
		name, id := strings.Repeat("n", size), strings.Repeat("i", size)
		rows := []row{
			{name, id, slices.Repeat([]string{"orders/0"}, size), strings.Repeat("why ", size)},
			{"a", "b", "c", "d"},
		}
		var out strings.Builder
		table(&out, "NAME ID ASSIGNED REASON", rows, func(r row) row { return r })
		text := out.String()
		wantOnScreen(t, text, name, id)
		if strings.Count(text, "orders/0") != size || strings.Count(text, "why") != size ||
			!strings.HasSuffix(strings.Join(strings.Fields(text), " "), "a b c d") {
			t.Errorf("size %d:\n%s", size, text)
		}
	}
}

func TestLeaseList_Filters(t *testing.T) {
	leases := []adminapi.Lease{
		{Topic: "a", State: "serving", Replicas: []adminapi.Replica{{Node: "n1"}}},
		{Topic: "b", State: "serving", Needs: "n3", Replicas: []adminapi.Replica{{Node: "n1"}}},
		{Topic: "c", State: "promoting", Replicas: []adminapi.Replica{{Node: "n2"}}},
	}
	for filter, want := range map[leaseFilter]string{
		{}: "abc", {unavailable: true}: "bc", {node: "n1"}: "ab", {unavailable: true, node: "n1"}: "b",
	} {
		got := ""
		for _, l := range slices.DeleteFunc(slices.Clone(leases), filter.excludes) {
			got += l.Topic
		}
		if got != want {
			t.Errorf("%+v: got %s, want %s", filter, got, want)
		}
	}
}
