package rollback

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// history builds a Raft log from words: "t3" begins term 3, "g2" grants epoch 2, "s2" starts it, "x5" are five other
// entries, "y5" five that differ from those, and "-5" five that a snapshot has replaced.
func history(t *testing.T, words string) raft.LogStore {
	log, index, term := raft.NewInmemStore(), uint64(0), uint64(1)
	add := func(kind raft.LogType, data []byte) {
		index++
		sum := sha256.Sum256(fmt.Append(nil, index, term, data))
		must(t, log.StoreLog(&raft.Log{Index: index, Term: term, Type: kind, Data: data, Extensions: sum[:4]}))
	}
	command := func(cmd fsm.Command) {
		data, err := fsm.Encode(cmd)
		must(t, err)
		add(raft.LogCommand, data)
	}
	for word := range strings.FieldsSeq(words) {
		var n uint64
		fmt.Sscan(word[1:], &n)
		switch word[0] {
		case 't':
			term = n
			add(raft.LogNoop, nil)
		case 'g':
			command(&fsm.GrantLeases{Items: []fsm.Grant{{Range: orders, Holder: "n1", Incarnation: 1,
				Expected: vtop.Epoch(n - 1)}}})
		case 's':
			command(&fsm.StartEpochs{Items: []fsm.EpochStart{{Range: orders, Epoch: vtop.Epoch(n)}}})
		case '-':
			index += n
		default:
			for range n {
				add(raft.LogBarrier, []byte(word[:1]))
			}
		}
	}
	return log
}

func TestFindFork(t *testing.T) {
	for name, tc := range map[string]struct {
		a, b string
		want uint64
	}{
		"one log is longer":                     {"x50 g2 s2", "x50 g2 s2 t2 x900 g3 s3", 0},
		"a leader left uncommitted entries":     {"x50 x3", "x50 t2 y100", 0},
		"it left a grant that never started":    {"x50 g2", "x50 t2 g2 s2", 0},
		"it left a start of a committed grant":  {"x50 g2 s2", "x50 g2 t2 s2", 0},
		"its entries stay below a snapshot":     {"x50 t2 g2 s2 x3", "x50 x9 -40 t2 g3 s3", 0},
		"they stay, and no gap follows":         {"x50 t2 x1 t3 g2 s2", "x50 x2 t3 g2 s2", 0},
		"the logs have no index in common":      {"x50 t2 x5", "-500 t2 y5", 0},
		"a term had two leaders":                {"x50 t2 x5", "x50 t2 y9", 52},
		"the fork is far from both ends":        {"x50 t2 x3000", "x50 t2 y5000", 52},
		"the last common entries are equal":     {"x50 t2 x5 t3 x2", "x50 t2 y5 t3 x2", 52},
		"the same term comes after other terms": {"x50 x2 t2 x5 t3 x40", "x50 t2 y60", 51},
		"an epoch had two holders":              {"x50 g2 s2 x5", "x50 t2 y30 g2 s2", 51},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := history(t, tc.a), history(t, tc.b)
			for _, logs := range [][2]raft.LogStore{{a, b}, {b, a}} {
				got, err := FindFork(logs[0], func(last, count uint64) (Excerpt, error) {
					return ReadExcerpt(logs[1], last, count)
				})
				if got != tc.want || err != nil {
					t.Errorf("got index %d, error %v; want %d", got, err, tc.want)
				}
			}
		})
	}
}
