package fsm

import (
	"encoding/hex"
	"fmt"
	"reflect"
	"slices"
	"testing"
)

func quotasOf(s *State) []ClientQuota { return slices.Collect(s.ClientQuotas()) }

func ofClient(id string) QuotaEntity { return QuotaEntity{Client: QuotaName{QuotaExact, id}} }

func TestAlterClientQuotas_EachRateByItself(t *testing.T) {
	w := newWorld(t)
	change := func(items ...QuotaChange) { w.t.Helper(); w.ok(&AlterClientQuotas{Items: items}) }
	a, empty, others := ofClient("a"), ofClient(""), QuotaEntity{Client: QuotaName{Match: QuotaDefault}}
	change(QuotaChange{Entity: a, SetProduce: true, Produce: 10}, QuotaChange{Entity: others, SetFetch: true, Fetch: 20},
		QuotaChange{Entity: empty, SetFetch: true, Fetch: 5})
	change(QuotaChange{Entity: a, SetFetch: true, Fetch: 30})
	want := []ClientQuota{{others, 0, 20}, {empty, 0, 5}, {a, 10, 30}}
	if got := quotasOf(w.s); !slices.Equal(got, want) {
		t.Fatalf("got %+v\nwant %+v", got, want)
	}
	// Case: removing the last rate removes the quota.
	change(QuotaChange{Entity: a, SetProduce: true}, QuotaChange{Entity: others, SetFetch: true},
		QuotaChange{Entity: ofClient("never")})
	if got := quotasOf(w.s); !slices.Equal(got, []ClientQuota{{empty, 0, 5}, {a, 0, 30}}) {
		t.Errorf("got %+v", got)
	}
}

func TestAlterClientQuotas_Limits(t *testing.T) {
	for name, e := range map[string]QuotaChange{
		"a rate below 0":           {Entity: ofClient("a"), SetFetch: true, Fetch: -1},
		"a rate that is too high":  {Entity: ofClient("a"), SetProduce: true, Produce: MaxQuota + 1},
		"a rate that is not set":   {Entity: ofClient("a"), Produce: 1},
		"the default with a name":  {Entity: QuotaEntity{Client: QuotaName{QuotaDefault, "a"}}},
		"no user and no client id": {SetFetch: true, Fetch: 1},
		"an empty user":            {Entity: QuotaEntity{User: QuotaName{Match: QuotaExact}}},
		"an unknown match":         {Entity: QuotaEntity{User: QuotaName{Match: QuotaExact + 1}}},
	} {
		if err := Check(&AlterClientQuotas{Items: []QuotaChange{e}}); err == nil {
			t.Errorf("%s: taken", name)
		}
	}
	w := newWorld(t)
	var items []QuotaChange
	for i := range MaxClientQuotas {
		items = append(items, QuotaChange{Entity: ofClient(fmt.Sprint(i)), SetFetch: true, Fetch: 1})
	}
	w.ok(&AlterClientQuotas{Items: items})
	w.refused(&AlterClientQuotas{Items: []QuotaChange{{Entity: ofClient("more"), SetFetch: true, Fetch: 1}}}, CodeLimit)
	w.ok(&AlterClientQuotas{Items: []QuotaChange{{Entity: ofClient("0"), SetFetch: true, Fetch: 2}}})
}

// Later builds must be able to read the snapshots of running clusters.
func TestState_GoldenQuotas(t *testing.T) {
	w := newWorld(t)
	w.ok(&AlterClientQuotas{Items: everyQuota()})
	saved := save(t, w.s)
	compareGolden(t, "testdata/snapshot_quotas.golden", []byte(hex.EncodeToString(saved)+"\n"))
	back := mustLoad(t, saved)
	if a, b := contents(w.s), contents(back); !reflect.DeepEqual(a, b) || len(quotasOf(back)) != 2 {
		t.Errorf("saved  %+v\nloaded %+v", a, b)
	}
}
