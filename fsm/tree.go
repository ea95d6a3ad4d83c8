package fsm

import (
	"cmp"
	"iter"

	"github.com/tidwall/btree"
)

// The tables of a State are B-trees that share their unchanged nodes with their copies.
//
// State refers to them through interfaces, for the compiler's sake. Every package that can reach a generic type through
// the fields of State compiles all methods of that type again. For these trees, that is many times the work of
// compiling a typical package.

// tree is an ordered set. Items that are not less than each other have the same key.
type tree[T any] interface {
	Get(key T) (item T, found bool)
	// Finder returns a Get for one goroutine, which is faster if each key is near the last one. So are Set and Delete.
	Finder() func(key T) (item T, found bool)
	Set(item T) (previous T, replaced bool)
	Delete(key T) (previous T, found bool)
	PopMin() (item T, found bool)
	Len() int
	// Items returns all items in order.
	Items() []T
	// Scan visits all items in order, until yield returns false.
	Scan(yield func(T) bool)
	// Ascend visits the items from pivot upwards, and Descend those from pivot downwards.
	Ascend(pivot T, yield func(T) bool)
	Descend(pivot T, yield func(T) bool)
	// Copy takes constant time. It may run next to readers, but not next to another Copy.
	Copy() tree[T]
}

func newTree[T any](less func(a, b T) bool) tree[T] {
	return &libraryTree[T]{BTreeG: btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})}
}

// libraryTree remembers the paths of its last changes. They only shorten a search, and never change its result.
type libraryTree[T any] struct {
	*btree.BTreeG[T]
	lastSet, lastDelete btree.PathHint
}

func (t *libraryTree[T]) Set(item T) (T, bool)   { return t.SetHint(item, &t.lastSet) }
func (t *libraryTree[T]) Delete(key T) (T, bool) { return t.DeleteHint(key, &t.lastDelete) }
func (t *libraryTree[T]) Copy() tree[T]          { return &libraryTree[T]{BTreeG: t.BTreeG.Copy()} }

func (t *libraryTree[T]) Finder() func(T) (T, bool) {
	var last btree.PathHint
	return func(key T) (T, bool) { return t.GetHint(key, &last) }
}

func all[T any](t tree[T]) iter.Seq[T] { return t.Scan }

// treeMap is like tree, with keys apart from their values.
type treeMap[K cmp.Ordered, V any] interface {
	Get(key K) (value V, found bool)
	Set(key K, value V) (previous V, replaced bool)
	Delete(key K) (previous V, found bool)
	PopMin() (key K, value V, found bool)
	Len() int
	Scan(yield func(K, V) bool)
	Copy() treeMap[K, V]
}

func newTreeMap[K cmp.Ordered, V any]() treeMap[K, V] { return libraryMap[K, V]{new(btree.Map[K, V])} }

type libraryMap[K cmp.Ordered, V any] struct{ *btree.Map[K, V] }

func (m libraryMap[K, V]) Copy() treeMap[K, V] { return libraryMap[K, V]{m.Map.Copy()} }

func values[K cmp.Ordered, V any](m treeMap[K, V]) iter.Seq[V] {
	return func(yield func(V) bool) { m.Scan(func(_ K, v V) bool { return yield(v) }) }
}
