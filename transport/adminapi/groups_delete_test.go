package adminapi

import "testing"

func TestDeleteGroups_EachGroupIsAuditedWithItsOwnResult(t *testing.T) {
	req := DeleteGroupsRequest{Groups: [][]byte{[]byte("gone"), []byte("kept")}}
	call := GroupDeletions{{}, {Error: Errorf(CodeConflict, "has members")}}.incomplete()
	changes := req.changes()
	if len(changes) != 2 || changes[1].resource != "Group:kept" || resultOf(call, 0, 2) != nil ||
		resultOf(call, 1, 2) == nil {
		t.Errorf("changes %+v with the results %v and %v", changes, resultOf(call, 0, 2), resultOf(call, 1, 2))
	}
}

func TestDeleteGroups_RefusesInvalidRequests(t *testing.T) {
	one := [][]byte{[]byte("a")}
	for name, req := range map[string]DeleteGroupsRequest{
		"no group and no dry run":     {IdleMS: 1000},
		"no group and no idle time":   {DryRun: true},
		"a negative idle time":        {Groups: one, IdleMS: -1},
		"an idle time that overflows": {Groups: one, IdleMS: 1 << 62},
		"a group twice":               {Groups: append(one, one...)},
	} {
		if req.check() == nil {
			t.Errorf("%s was accepted", name)
		}
	}
}
