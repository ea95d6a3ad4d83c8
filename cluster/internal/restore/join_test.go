package restore

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/topicconfig"
)

// objectsFrom returns an object of one offset for each letter: S is a segment, s a slice, p a packed slice, and H a
// slice with half of the limit.
func objectsFrom(letters string) (objects []archive.Object) {
	for i, letter := range letters {
		o := archive.Object{Base: vtop.Offset(i), End: vtop.Offset(i + 1), Bytes: 100, Root: [32]byte{1}, SliceEpoch: 1,
			SealedAt: int64(i)}
		switch letter {
		case 'S':
			o.SliceEpoch = vtop.NoEpoch
		case 'p':
			o.PackSize = 1000
		case 'H':
			o.Bytes = archive.MaxJoined / 2
		}
		objects = append(objects, o)
	}
	return objects
}

// The nodes of one restore may run different builds, so these results must never change.
func TestSegmentsOf_JoinsSmallSlices(t *testing.T) {
	for name, c := range map[string]struct{ objects, want string }{
		"sealed segments stay":                  {"SSsss", "[1 1 2 1]"},
		"the last slice stays":                  {"pppp", "[3 1]"},
		"so does the last one before the packs": {"ssssppp", "[3 1 2 1]"},
		"a week":                                {strings.Repeat("s", 40) + strings.Repeat("p", 24), "[39 1 23 1]"},
		"a segment ends at the limit of bytes":  {"HHHsHs", "[2 2 1 1]"},
		"a segment ends at the limit of slices": {strings.Repeat("s", 300), "[256 43 1]"},
		"two slices stay":                       {"ss", "[1 1]"},
	} {
		objects, counts := objectsFrom(c.objects), []int{}
		for _, s := range segmentsOf(objects, true) {
			first, last, bytes := s.sources[0], s.sources[len(s.sources)-1], int64(0)
			for _, o := range s.sources {
				bytes += o.Bytes
			}
			o := s.describe()
			if o.Base != first.Base || o.End != last.End || o.Bytes != bytes || o.SealedAt != last.SealedAt ||
				(o.Root == first.Root) != (len(s.sources) == 1) {
				t.Errorf("%s: %+v describes %+v", name, o, s.sources)
			}
			counts = append(counts, len(s.sources))
		}
		if fmt.Sprint(counts) != c.want {
			t.Errorf("%s: the segments have %v objects, want %s", name, counts, c.want)
		}
		if got := len(segmentsOf(objects, false)); got != len(objects) {
			t.Errorf("%s: %d segments without the feature, want %d", name, got, len(objects))
		}
	}
}

func TestSegment_NeedsTheSameRootFromAllNodes(t *testing.T) {
	s, root, other := segmentsOf(objectsFrom("sss"), true)[0], [32]byte{7}, [32]byte{8}
	if s.agree(nil) == nil {
		t.Error("a response without a root was accepted")
	}
	if err := errors.Join(s.agree(root[:]), s.agree(root[:])); err != nil {
		t.Error(err)
	}
	if err := s.agree(other[:]); !errors.Is(err, ErrRefused) || s.describe().Root != root {
		t.Errorf("another root gives %v, and leaves %x", err, s.describe().Root)
	}
}

// The retention of a joined segment counts from its latest slice, so its first one is no reason for a warning.
func TestExpiresSoon_CountsJoinedSegments(t *testing.T) {
	const day = 24 * time.Hour
	objects := objectsFrom("sssssss")
	for i := range objects {
		objects[i].SealedAt *= day.Milliseconds()
	}
	topic, at := &archive.Topic{Ranges: []archive.Range{{Objects: objects}}}, objects[6].SealedAt
	for _, limit := range []topicconfig.Config{{RetentionTime: 6 * day, RetentionBytes: -1},
		{RetentionTime: -1, RetentionBytes: 300}} {
		if !expiresSoon(topic, limit, at, false) || expiresSoon(topic, limit, at, true) {
			t.Errorf("%v, %d bytes: want a warning only without a join", limit.RetentionTime, limit.RetentionBytes)
		}
	}
}
