package fsm

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"

	"github.com/vtop-log/vtop/internal/base/feature"
)

// The records of a snapshot: the objects of a state, without the indexes and counters that can be computed from them.

// recordEnd follows the last record.
const recordEnd = 0

// recordKind says how the objects of one type are saved and loaded.
type recordKind struct {
	// number is stored in each record, and orders the kinds in a snapshot. Numbers are only appended, never reused.
	number byte
	typ    reflect.Type
	save   func(s *State, out *recordWriter)
	// load adds a record to a state that is not published yet. That state has all records with lower numbers.
	load func(s *State, body []byte) error
}

// newRecordKind returns the kind whose records are the objects, in their order.
func newRecordKind[T any](number byte, objects func(*State) iter.Seq[*T], load func(*State, *T) error) recordKind {
	save := func(s *State, out *recordWriter) {
		for object := range objects(s) {
			out.record(number, object)
		}
	}
	return recordKind{number, reflect.TypeFor[T](), save, func(s *State, body []byte) error {
		record := new(T)
		if err := unmarshal(body, record); err != nil {
			return err
		}
		return load(s, record)
	}}
}

// treeRecords returns the kind whose records are the items of a tree without indexes. describe names an item.
func treeRecords[T any](number byte, table func(*State) tree[*T], describe func(*T) string) recordKind {
	return newRecordKind(number, func(s *State) iter.Seq[*T] { return all(table(s)) }, func(s *State, item *T) error {
		if _, twice := table(s).Set(item); twice {
			return errors.New("duplicate " + describe(item))
		}
		return nil
	})
}

// singleRecord returns the kind that has one record if a field is not nil, and otherwise none.
func singleRecord[T any](number byte, field func(*State) **T, what string) recordKind {
	return newRecordKind(number, func(s *State) iter.Seq[*T] { return optional(*field(s)) }, func(s *State, v *T) error {
		if *field(s) != nil {
			return errors.New("duplicate record of " + what)
		}
		*field(s) = v
		return nil
	})
}

// pointers iterates over pointers to copies of the values.
func pointers[T any](values iter.Seq[T]) iter.Seq[*T] {
	return func(yield func(*T) bool) { values(func(v T) bool { return yield(&v) }) }
}

// optional iterates over an object, unless it is nil.
func optional[T any](object *T) iter.Seq[*T] {
	return func(yield func(*T) bool) {
		if object != nil {
			yield(object)
		}
	}
}

// recordKinds has the kinds of all domains. The kind with number n is at position n-1.
var recordKinds = func() (kinds []recordKind) {
	for _, d := range domains {
		kinds = append(kinds, d.records...)
	}
	slices.SortFunc(kinds, func(a, b recordKind) int { return cmp.Compare(a.number, b.number) })
	for i, k := range kinds {
		if int(k.number) != i+1 {
			panic(fmt.Sprintf("the record kind of %s has number %d: the %d kinds must have the numbers 1 to %[3]d", k.typ,
				k.number, len(kinds)))
		}
	}
	return kinds
}()

// loadRecord adds one record. previous is the kind of the record before it, or 0. Kinds never decrease, and the cluster
// is the first record and the only one of its kind.
func (s *State) loadRecord(previous, kind byte, body []byte) error {
	if kind < previous || (kind == recordCluster) != (previous == 0) {
		return fmt.Errorf("record of kind %d after kind %d: out of order", kind, previous)
	}
	if int(kind) > len(recordKinds) {
		return fmt.Errorf("unknown record kind %d: %w", kind,
			&feature.NewerError{What: "record kind", Found: uint32(kind), Supported: uint32(len(recordKinds))})
	}
	if err := recordKinds[kind-1].load(s, body); err != nil {
		return fmt.Errorf("kind %d: %w", kind, err)
	}
	return nil
}
