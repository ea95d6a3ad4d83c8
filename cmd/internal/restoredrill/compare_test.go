package restoredrill

import (
	"fmt"
	"testing"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// A correct restore never differs from its point, so only these tests show that the checks can fail.

func TestComparison_FindsWrongRoots(t *testing.T) {
	segment := fsm.RestoredSegment{Base: 5, Root: [32]byte{1}}
	root := fmt.Sprintf("%x", segment.Root)
	for _, row := range []struct {
		name, found, verdict      string
		mayBeGone, compared, held bool
	}{
		{"the same root", root, adminapi.ScrubOK, false, true, true},
		{"another root that the catalogue has too", "02", adminapi.ScrubOK, false, true, false},
		{"no segment", "", "", false, true, false},
		{"a compacted segment is left to the store", "02", adminapi.ScrubOK, true, false, true},
		{"compaction does not excuse damage", "02", adminapi.ScrubBad, true, true, false},
	} {
		c := comparison{roots: newCheck("R1", "", ""),
			hashed: map[segmentID]adminapi.ScrubVerdict{{"t/0", 5}: {Found: row.found, Verdict: row.verdict}}}
		if got := c.compareRoot("t/0", segment, row.mayBeGone); got != row.compared || c.roots.Held != row.held {
			t.Errorf("%s: compared is %v, and the check %+v", row.name, got, c.roots)
		}
	}
}

func TestComparison_FindsWrongOffsets(t *testing.T) {
	same := adminapi.GroupOffset{Topic: "t", Offset: 7}
	for _, row := range []struct {
		name     string
		restored []adminapi.GroupOffset
		breaches int
	}{
		{"the same", []adminapi.GroupOffset{same}, 0},
		{"another offset", []adminapi.GroupOffset{{Topic: "t", Offset: 8}}, 1},
		{"other metadata", []adminapi.GroupOffset{{Topic: "t", Offset: 7, Metadata: "x"}}, 1},
		{"one more", []adminapi.GroupOffset{same, {Topic: "t", Range: 1}}, 1},
		{"none", nil, 1},
	} {
		c := comparison{groups: newCheck("R3", "", ""),
			offsets: map[string]map[string]fsm.RestoredOffset{"g": {"t/0": {Offset: 7}}}}
		c.compareOffsets(map[string][]adminapi.GroupOffset{"g": row.restored})
		if c.groups.Count != row.breaches || c.groups.Held != (row.breaches == 0) {
			t.Errorf("%s: got %+v, want %d breaches", row.name, c.groups, row.breaches)
		}
	}
}

func TestComparison_FindsWrongAccess(t *testing.T) {
	entry := acl.Entry{Type: acl.Topic, Name: "t", Principal: "User:alice", Permission: acl.Deny}
	p := &archive.Point{Users: []string{"alice"}, Credentials: []byte{1}, ACLs: []acl.Entry{entry}, ACLMode: acl.Enforce,
		Quotas: []fsm.ClientQuota{{Entity: fsm.QuotaEntity{User: fsm.QuotaName{Match: fsm.QuotaDefault}}, Fetch: 5}}}
	for _, row := range []struct {
		name     string
		change   func(*access)
		breaches int
	}{
		{"the same", func(*access) {}, 0},
		{"another mode", func(a *access) { a.mode = "off" }, 2},
		{"no user", func(a *access) { a.users = nil }, 1},
		{"one more user", func(a *access) { a.users = append(a.users, "bob") }, 1},
		{"an ACL allows instead", func(a *access) { a.acls[0].Permission = acl.Allow.String() }, 2},
		{"another rate", func(a *access) { a.quotas[0].Produce = new(int64(5)) }, 2},
		{"a user named default", func(a *access) { a.quotas[0].User = new("default") }, 2},
	} {
		got := access{mode: "enforce", users: []string{"alice"}, acls: adminapi.ACLsOf(p.ACLs),
			quotas: []adminapi.Quota{{QuotaEntity: adminapi.QuotaEntity{DefaultUser: true}, Consume: new(int64(5))}}}
		row.change(&got)
		c := comparison{access: newCheck("R4", "", "")}
		if c.compareAccess(accessOf(p, true), got); c.access.Count != row.breaches {
			t.Errorf("%s: got %+v, want %d breaches", row.name, c.access, row.breaches)
		}
	}
}
