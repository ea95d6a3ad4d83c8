package apps

import (
	"strings"
	"testing"
)

func TestStored_FindsFlaws(t *testing.T) {
	var h history
	h.read(strings.NewReader("ack 1 9 0\nack 2 9 0\nack 3 9 0\nack 4 9 1\nack 5 9 1\nack 6 9 1\nfailed 7 9 1\n"))
	given, others := findFlaws(h.all(), map[int32][]int64{0: {1, 2, 1, 2, 3, 6}, 1: {5, 4}}, []int32{0})
	if given != (Flaws{Duplicates: 2}) || others != (Flaws{Lost: 1, Reordered: 1}) {
		t.Errorf("got %+v and %+v, want two duplicates, and one lost and one reordered record", given, others)
	}
}
