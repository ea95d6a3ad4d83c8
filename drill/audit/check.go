package audit

import "fmt"

// The names of the checks, as in docs/internals/faults.md. K5 compares replicas, which this package cannot see.
const (
	K1 = "K1"
	K2 = "K2"
	K3 = "K3"
	K4 = "K4"
	K5 = "K5"
	K6 = "K6"
	K7 = "K7"
)

// Breach is one violation of a guarantee.
type Breach struct {
	// Check is K1 to K7.
	Check string `json:"check"`
	Text  string `json:"text"`
}

// Breachf returns a Breach with a formatted text.
func Breachf(check, format string, args ...any) Breach {
	return Breach{Check: check, Text: fmt.Sprintf(format, args...)}
}

// Error implements error.
func (b Breach) Error() string { return b.Check + ": " + b.Text }

// NotInLedger is the id of records that other clients wrote.
const NotInLedger = 0

type place struct {
	r      int32
	offset int64
}

// in describes the place for people.
func (p place) in(topic string) string {
	return fmt.Sprintf("offset %d of %s/%d", p.offset, topic, p.r)
}

// CheckLedger compares the records that were read back with the acknowledgements. read must contain each range from
// start to end, in offset order. It checks K1 at or above starts, K2, K4 including the order within each range, and
// the epochs of K6. A range that isn't in starts begins at 0.
func CheckLedger(topic string, acks []Ack, read []Read, starts map[int32]int64) []Breach {
	return checkLedger(topic, acks, read, starts, true)
}

// CheckPlainLedger is CheckLedger for a producer that is not idempotent. It allows duplicates and reordering.
func CheckPlainLedger(topic string, acks []Ack, read []Read, starts map[int32]int64) []Breach {
	return checkLedger(topic, acks, read, starts, false)
}

func checkLedger(topic string, acks []Ack, read []Read, starts map[int32]int64, idempotent bool) []Breach {
	var out []Breach
	at := make(map[place]Read, len(read))
	byID := make(map[uint64]place, len(read))
	last := map[int32]uint64{}
	epochs := map[int32]int32{}
	for _, r := range read {
		p := place{r.Range, r.Offset}
		if other, ok := at[p]; ok && (other.ID != r.ID || other.Sum != r.Sum) {
			out = append(out, Breachf(K2, "%s has record %d and record %d", p.in(topic), other.ID, r.ID))
		}
		at[p] = r
		if r.Epoch < epochs[r.Range] {
			out = append(out, Breachf(K6, "%s was written in epoch %d, after records of epoch %d", p.in(topic), r.Epoch,
				epochs[r.Range]))
		}
		epochs[r.Range] = r.Epoch
		if r.ID == NotInLedger || !idempotent {
			continue
		}
		if other, ok := byID[r.ID]; ok && other != p {
			out = append(out, Breachf(K4, "record %d appears twice, at %s and at %s", r.ID, other.in(topic), p.in(topic)))
		}
		if r.ID <= last[r.Range] {
			out = append(out, Breachf(K4, "wrong order: %s/%d has record %d after record %d", topic, r.Range, r.ID,
				last[r.Range]))
		}
		byID[r.ID], last[r.Range] = p, r.ID
	}
	for _, a := range acks {
		p := place{a.Range, a.Offset}
		if a.Offset < starts[a.Range] {
			continue
		}
		if got, ok := at[p]; !ok {
			out = append(out, Breachf(K1, "record %d was acknowledged at %s, but that offset has no record", a.ID, p.in(topic)))
		} else if got.ID != a.ID {
			out = append(out, Breachf(K1, "record %d was acknowledged at %s, but that offset has record %d", a.ID, p.in(topic),
				got.ID))
		}
	}
	return out
}
