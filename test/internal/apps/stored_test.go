package apps

import (
	"strings"
	"testing"
)

func TestStored_FindsFlaws(t *testing.T) {
	var h history
	h.read(strings.NewReader("ack 1 9 0\nack 2 9 0\nack 3 9 0\nack 4 9 1\nack 5 9 1\nack 6 9 1\nfailed 7 9 1\n"))
	given, others := findFlaws(h.all(), map[int32][]int64{0: {1, 2, 1, 2, 3, 6}, 1: {5, 4}}, []int32{0}, false)
	if given != (Flaws{Duplicates: 2}) || others != (Flaws{Lost: 1, Reordered: 1}) {
		t.Errorf("got %+v and %+v, want two duplicates, and one lost and one reordered record", given, others)
	}
}

func TestFindFlaws_FailedTransactions(t *testing.T) {
	var events []event
	for _, transaction := range [][]int64{{1, 2}, {3, 4}, {5, 6}} { // stored, aborted and torn
		events = append(events, event{kind: "sent"}, event{kind: "failed", start: transaction[0]},
			event{kind: "failed", start: transaction[1]})
	}
	events = append(events, event{kind: "got", start: 1}, event{kind: "got", start: 3})
	if _, got := findFlaws(events, map[int32][]int64{0: {1, 2, 5}}, nil, true); got != (Flaws{Phantoms: 1, Torn: 1}) {
		t.Errorf("got %+v, want one phantom and one torn record", got)
	}
}
