package raftnode

import "testing"

func TestChancesOf(t *testing.T) {
	dead, usual, longer := ServerStatus{}, ServerStatus{last: LogEntry{2, 7}}, ServerStatus{last: LogEntry{2, 8}}
	deposed := ServerStatus{last: LogEntry{1, 9}} // a former leader with entries that were never committed
	for _, c := range []struct {
		name    string
		self    int
		answers []ServerStatus
		want    Chances
	}{
		{"a dead voter has no turn", 1, []ServerStatus{dead, usual, usual}, Chances{canWin: true}},
		{"the second in line", 2, []ServerStatus{dead, usual, usual}, Chances{canWin: true, rank: 1}},
		{"the longest log goes first", 2, []ServerStatus{dead, usual, longer}, Chances{canWin: true}},
		{"a shorter log gets no vote", 1, []ServerStatus{dead, usual, longer}, Chances{rank: 1}},
		{"the term counts before the index", 1, []ServerStatus{dead, deposed, usual}, Chances{rank: 1}},
		{"a voter that is starting can't vote", 1, []ServerStatus{dead, usual, {Answers: true}}, Chances{}},
		{"half is no majority", 0, []ServerStatus{usual, usual, dead, dead}, Chances{}},
		{"one candidate among five", 0, []ServerStatus{usual, usual, usual, dead, {last: usual.last, candidate: true}},
			Chances{Busy: true, canWin: true}},
		{"one still has a leader", 0, []ServerStatus{usual, usual, usual, dead, {last: usual.last, leaderContact: true}},
			Chances{Busy: true, canWin: true}},
	} {
		if got := chancesOf(c.self, c.answers); got != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}
