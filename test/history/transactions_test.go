package history

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// bank has two ranges, and a producer "a" that processes the inputs of group "g".
type bank struct {
	h     *Transactions
	p     *Producer
	logs  []Log
	group Group
}

func (b *bank) start(id string) *Producer {
	p := b.h.Starting(id, time.Second)
	p.Started()
	return p
}

// transfer is a transaction with one acknowledged record in each range.
type transfer struct {
	*Transaction
	records [2]Record
}

func (b *bank) transfer(p *Producer) transfer {
	t := transfer{Transaction: p.Begin()}
	for i, amount := range []int64{-5, 5} {
		log := &b.logs[i]
		t.records[i] = Record{log.HighWatermark, t.Write(i, amount)}
		log.HighWatermark, log.Stable = log.HighWatermark+1, log.Stable+1
		b.h.Stored(i, t.records[i])
	}
	return t
}

func (b *bank) asked() transfer {
	t := b.transfer(b.p)
	t.Committing()
	return t
}

func (b *bank) committed() transfer {
	t := b.asked()
	t.Committed()
	return t
}

// show makes a transfer's records visible in the final logs of some ranges.
func (b *bank) show(t transfer, ranges ...int) {
	for _, i := range ranges {
		b.logs[i].Visible = append(b.logs[i].Visible, t.records[i])
	}
}

func (b *bank) read(t transfer) {
	b.h.Reader("r", 0).Read(t.records[0].Offset, t.records[0].Offset+1, t.records[:1])
}

// process commits and shows a transfer for some inputs.
func (b *bank) process(from, to int64) {
	t := b.committed()
	t.Consumes("g", from, to)
	b.show(t, 0, 1)
}

var errFatal = errors.New("fatal")

type story struct {
	name string
	run  func(b *bank)
	want []Fault
}

var legal = []story{
	{name: "committed, aborted and abandoned", run: func(b *bank) {
		b.transfer(b.p).Aborted()
		b.process(0, 2)
		b.transfer(b.p).Consumes("g", 2, 3)
		b.group.Offset = 2
	}},
	{name: "an unknown outcome is all or nothing", run: func(b *bank) {
		b.asked()
		t := b.asked()
		b.read(t)
		b.show(t, 0, 1)
	}},
	{name: "two ids commit in another order than they began", run: func(b *bank) {
		first, second := b.transfer(b.start("b")), b.committed()
		first.Committing()
		b.show(first, 0, 1)
		b.show(second, 0, 1)
	}},
	{name: "retention deletes one half", run: func(b *bank) { b.show(b.committed(), 1); b.logs[0].Start = 1 }},
	{name: "retention deletes all of an unknown outcome", run: func(b *bank) {
		b.asked().Consumes("g", 0, 1)
		b.logs[0].Start, b.logs[1].Start, b.group.Offset = 1, 1, 1
	}},
	{name: "a commit races with the next producer's start", run: func(b *bank) {
		next := b.h.Starting("a", time.Second)
		t := b.asked()
		next.Started()
		b.show(t, 0, 1)
	}},
	{name: "a fenced producer fails", run: func(b *bank) { b.start("a"); b.asked(); b.p.Failed(errFatal) }},
	{name: "an unanswered start fences a later one", run: func(b *bank) {
		b.h.Starting("b", time.Second)
		b.start("b").Failed(errFatal)
	}},
	{name: "a producer fails after a timeout", run: func(b *bank) {
		t := b.transfer(b.p)
		time.Sleep(time.Second)
		b.p.Failed(errFatal)
		t.Aborted()
		b.p.Begin()
		b.p.Failed(errFatal)
	}},
}

var illegal = []story{
	{"the log shows an aborted transaction", func(b *bank) { t := b.transfer(b.p); t.Aborted(); b.show(t, 0, 1) },
		[]Fault{AbortedRead}},
	{"the log shows an abandoned transaction", func(b *bank) { b.show(b.transfer(b.p), 0, 1) }, []Fault{AbortedRead}},
	{"only a reader got an aborted record", func(b *bank) { t := b.asked(); b.read(t); t.Aborted() },
		[]Fault{AbortedRead}},
	{"two transactions read each other", func(b *bank) {
		first, second := b.transfer(b.p), b.transfer(b.start("b"))
		b.read(second)
		first.Committing()
		b.read(first)
		second.Committing()
		b.show(first, 0, 1)
		b.show(second, 0, 1)
	}, []Fault{OpenRead}},
	{"a record was never written", func(b *bank) { b.h.Stored(0, Record{0, "txn:other"}) }, []Fault{UnknownRecord}},
	{"a record is in another range", func(b *bank) { b.h.Stored(1, Record{0, b.p.Begin().Write(0, 0)}) },
		[]Fault{UnknownRecord}},
	{"a committed transaction is missing", func(b *bank) { b.committed() }, []Fault{LostWrite}},
	{"half of a committed transaction is missing", func(b *bank) { b.show(b.committed(), 0) }, []Fault{Torn, SumChanged}},
	{"half of an unknown outcome is visible", func(b *bank) { b.show(b.asked(), 1) }, []Fault{Torn, SumChanged}},
	{"a reader got a record that is gone", func(b *bank) { b.read(b.asked()) }, []Fault{Torn}},
	{"a record is repeated", func(b *bank) {
		t := b.committed()
		b.show(t, 0, 1)
		t.records[0].Offset++
		b.show(t, 0)
	}, []Fault{Duplicate, SumChanged}},
	{"a producer's records change places", func(b *bank) {
		t := b.p.Begin()
		first, second := t.Write(0, 0), t.Write(0, 0)
		t.Committing()
		b.logs[0].Visible = []Record{{0, second}, {1, first}}
	}, []Fault{Reordered}},
	{"an offset is used twice", func(b *bank) { b.transfer(b.p); b.h.Stored(0, Record{0, b.p.Begin().Write(0, 0)}) },
		[]Fault{TwoValues}},
	{"a fenced producer commits", func(b *bank) { b.start("a"); b.show(b.asked(), 0, 1) }, []Fault{FencedCommit}},
	{"the last stable offset falls", func(b *bank) { r := b.h.Reader("r", 0); r.Stable(2); r.Stable(1) },
		[]Fault{StableFell}},
	{"a span stays open", func(b *bank) { b.transfer(b.p); b.logs[1].Stable = 0 }, []Fault{Hanging}},
	{"an offset stays pending", func(b *bank) { b.group.Unstable = true }, []Fault{Hanging}},
	{"a reader skips a record", func(b *bank) { b.show(b.asked(), 0, 1); b.h.Reader("r", 1).Read(0, 1, nil) },
		[]Fault{Skipped}},
	{"the records commit without the offset", func(b *bank) { b.process(0, 1) }, []Fault{Torn}},
	{"the offset commits without the records", func(b *bank) { b.asked().Consumes("g", 0, 1); b.group.Offset = 1 },
		[]Fault{NotExactlyOnce}},
	{"an input is processed twice", func(b *bank) { b.process(0, 2); b.process(1, 3); b.group.Offset = 3 },
		[]Fault{NotExactlyOnce}},
	{"an input is left out", func(b *bank) { b.process(0, 1); b.process(2, 3); b.group.Offset = 3 },
		[]Fault{NotExactlyOnce}},
	{"an idle producer fails", func(b *bank) {
		b.transfer(b.p).Aborted()
		b.start("b")
		time.Sleep(time.Minute)
		b.p.Failed(errFatal)
	}, []Fault{WrongError}},
	{"the newest producer fails", func(b *bank) { b.start("a").Failed(errFatal) }, []Fault{WrongError}},
}

func TestTransactions_ReportsExactlyTheFaults(t *testing.T) {
	for _, s := range slices.Concat(legal, illegal) {
		t.Run(s.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := &bank{h: NewTransactions(), logs: make([]Log, 2)}
				b.p = b.start("a")
				s.run(b)
				violations := b.h.Check(b.logs, map[string]Group{"g": b.group})
				var got []Fault
				for _, v := range violations {
					got = append(got, v.Fault)
				}
				if !slices.Equal(got, s.want) {
					t.Errorf("got %v, want %q", violations, s.want)
				}
			})
		})
	}
}
