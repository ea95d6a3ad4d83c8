package traffic

import (
	"math"
	"sync"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
)

var orders = vtop.Range{Topic: vtop.TopicID{1}}

func at(seconds float64) time.Time {
	return processStart.Add(time.Duration(seconds * float64(time.Second)))
}

func TestRates_AverageTheLastSecondsOfOpenAndClosedConnections(t *testing.T) {
	var table Table
	steady := table.Open("a", at(0))
	for tenth := range 600 {
		now := at(float64(tenth) / 10)
		steady.Produced(orders, 10, 1000, now)
		brief := table.Open("b", now)
		brief.Fetched(orders, 50, now)
		brief.Close(now)
		if r := table.RangeRates(now)[orders]; tenth > 30 &&
			(math.Abs(r.ProducedRecords-100) > 5 || math.Abs(r.FetchedBytes-500) > 25) {
			t.Fatalf("after %d tenths of a second: %+v, want 100 records and 500 bytes", tenth, r)
		}
	}
	if r := table.RangeRates(at(65))[orders]; r.ProducedRecords != 50 {
		t.Errorf("half a window after the end: %+v", r)
	}
	if r := table.RangeRates(at(72))[orders]; r != (Rates{}) {
		t.Errorf("a window after the end: %+v", r)
	}
	open := table.Connections(false, at(72))
	if len(open) != 1 || open[0].Topics[0].Total != (Counts{6000, 600_000, 0}) || open[0].Topics[0].Reads {
		t.Errorf("open connections: %+v", open)
	}
	if n := len(table.Connections(true, at(72).Add(KeepClosed))); n != 1 {
		t.Errorf("%d connections are listed after the closed ones have expired", n)
	}
}

func TestTable_IsBounded(t *testing.T) {
	var table Table
	wide := table.Open("a", at(0))
	for i := range 2 * maxTopicsPerConn {
		wide.Produced(vtop.Range{Topic: vtop.TopicID{byte(i), byte(i >> 8), 1}}, 1, 1, at(0))
	}
	if c := table.Connections(false, at(0))[0]; len(c.Topics) != maxTopicsPerConn || !c.TopicsOmitted {
		t.Errorf("%d topics are listed, omitted: %t", len(c.Topics), c.TopicsOmitted)
	}
	if n := len(table.RangeRates(at(0))); n != 2*maxTopicsPerConn {
		t.Errorf("%d topics have a rate", n)
	}
	wide.Close(at(0))
	for range 2 * maxClosed {
		c := table.Open("a", at(1000))
		c.Produced(orders, 1, 1, at(1000))
		c.Close(at(1000))
	}
	if len(table.closed) != maxClosed || len(table.ranges.byRange) != 1 ||
		len(table.open) != 0 || table.topics.Load() != 0 {
		t.Errorf("%d closed, %d ranges, %d open with %d topics", len(table.closed),
			len(table.ranges.byRange), len(table.open), table.topics.Load())
	}
}

func TestConn_CountsWithoutAllocating(t *testing.T) {
	c, now := new(Table).Open("a", at(0)), at(1)
	if n := testing.AllocsPerRun(100, func() {
		c.Request("User:a", "app", now)
		c.SetTransactionalID("t")
		c.Produced(orders, 1, 1, now)
		c.Fetched(orders, 1, now)
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestTable_CanBeReadWhileConnectionsCount(t *testing.T) {
	var table Table
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			c := table.Open("a", at(0))
			c.Request("User:a", "app", at(0))
			c.Produced(orders, 1, 1, at(0))
			c.Close(at(0))
		})
		all.Go(func() { table.Connections(true, at(0)) })
		all.Go(func() { table.RangeRates(at(0)) })
	}
	all.Wait()
	if r := table.RangeRates(at(0))[orders]; r.ProducedRecords != 8 {
		t.Errorf("%+v", r)
	}
}
