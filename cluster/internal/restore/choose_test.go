package restore

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func TestChoose(t *testing.T) {
	self, old, other := vtop.ClusterID{1}, vtop.ClusterID{2}, vtop.ClusterID{3}
	first, second := archive.PointKey{Cluster: old, At: 1000}, archive.PointKey{Cluster: old, At: 2000}
	partial, own := archive.PointKey{Cluster: old, At: 3000, Partial: true}, archive.PointKey{Cluster: self, At: 4000}
	usual := []archive.PointKey{first, second, partial, own}
	for name, c := range map[string]struct {
		keys    []archive.PointKey
		req     adminapi.RestoreRequest
		want    archive.PointKey
		refusal string
	}{
		"the last complete one":        {keys: usual, want: second},
		"at its time":                  {keys: usual, req: adminapi.RestoreRequest{At: time.UnixMilli(2000)}, want: second},
		"just before":                  {keys: usual, req: adminapi.RestoreRequest{At: time.UnixMilli(1999)}, want: first},
		"a partial one by its name":    {keys: usual, req: adminapi.RestoreRequest{Point: partial.Name()}, want: partial},
		"topics are the cluster's own": {keys: usual, req: adminapi.RestoreRequest{Topics: []string{"a"}}, want: own},
		"unless it has none": {keys: usual[:3], req: adminapi.RestoreRequest{Topics: []string{"a"}},
			want: second},
		"before the first": {keys: usual, req: adminapi.RestoreRequest{At: time.UnixMilli(9)},
			refusal: ":01.000Z"},
		"an unknown name":                {keys: usual, req: adminapi.RestoreRequest{Point: "x"}, refusal: `no point "x"`},
		"only partial ones":              {keys: usual[2:], refusal: "--point " + partial.Name()},
		"two clusters are never guessed": {keys: append(usual, archive.PointKey{Cluster: other}), refusal: other.String()},
	} {
		got, _, err := choose(c.keys, self, c.req)
		if got != c.want || errors.Is(err, ErrRefused) != (c.refusal != "") ||
			err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: got %+v, %v; want %+v, %q", name, got, err, c.want, c.refusal)
		}
	}
}

func TestFindTopic_PrefersTheLiveOneAndThenTheLastDeleted(t *testing.T) {
	p := &archive.Point{Contents: []archive.Topic{{Name: "a"}, {Name: "a@deleted-7"}, {Name: "b@deleted-100"},
		{Name: "b@deleted-101"}, {Name: "b@deleted-99"}}}
	for name, want := range map[string]string{"a": "a", "a@deleted-7": "a@deleted-7", "b": "b@deleted-101"} {
		if got := findTopic(p, name); got.Name != want {
			t.Errorf("%s gives %s, want %s", name, got.Name, want)
		}
	}
}
