package console

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/service/nodeapi"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// The charts have a point for each loadStep of the last loadWindow.
	loadStep   = 10 * time.Second
	loadWindow = time.Hour
	// removedNode stands for the nodes that were members at some time, and whose names the status no longer has.
	removedNode = "a removed node"
)

// nodeLoad is the history of one node, or the reason why it is missing.
type nodeLoad struct {
	name string
	load *nodeapi.LocalLoad
	// end is when the last sample ended, by the console's clock. The node's own clock is not used.
	end time.Time
	err error
}

// at returns the sample that ended closest to a time, or nil.
func (n nodeLoad) at(t time.Time) *nodeapi.LoadSample {
	if n.err != nil || n.load.StepMS <= 0 {
		return nil
	}
	back := math.Floor(n.end.Sub(t).Seconds()*1000/float64(n.load.StepMS) + 0.5)
	if back < 0 || back >= float64(len(n.load.Samples)) {
		return nil
	}
	return n.load.Samples[len(n.load.Samples)-1-int(back)]
}

// loadsOf asks the nodes at the same time. It also asks those that count as down, because they may only be cut off.
func (s *source) loadsOf(now status, nodes []adminapi.Node) []nodeLoad {
	out := make([]nodeLoad, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		asking.Go(func() {
			out[i], _ = shared(&s.cache, "load "+n.Name, func() (nodeLoad, error) {
				load, err := askNode(s, now, n, nodeapi.GetLocalLoad, adminapi.None{},
					func(l *nodeapi.LocalLoad) string { return l.Node })
				if err != nil {
					return nodeLoad{name: n.Name, err: err}, nil
				}
				return nodeLoad{n.Name, load, time.Now().Add(-time.Duration(load.AgeMS) * time.Millisecond), nil}, nil
			})
		})
	}
	asking.Wait()
	return out
}

// moment is the load of some nodes during one step.
type moment struct {
	point
	// in and out are in bytes per second. They are negative if no node has a sample.
	in, out         float64
	produces, syncs histogram
	// present is the number of nodes with a sample, and members that of the nodes that the cluster had.
	present, members int
}

// momentsOf adds up the nodes. If they stand for the cluster, a moment needs all nodes that were members at its time.
func momentsOf(nodes []nodeLoad, isCluster bool, now time.Time) (out []moment) {
	for end := now.Add(loadStep - loadWindow).Round(loadStep); !end.After(lastEnd(nodes, now)); end = end.Add(loadStep) {
		m := moment{point: point{end: end}, produces: histogram{}, syncs: histogram{}}
		for _, n := range nodes {
			s := n.at(end)
			if s == nil {
				m.without = append(m.without, n.name)
				continue
			}
			m.present, m.members = m.present+1, max(m.members, s.Members)
			m.in, m.out = m.in+s.ProducedBytes, m.out+s.FetchedBytes
			m.produces.add(n.load.ProduceBounds, s.Produces)
			m.syncs.add(n.load.SyncBounds, s.Syncs)
		}
		out = append(out, m)
	}
	joined := map[string]int{}
	for _, n := range nodes {
		joined[n.name] = joinOf(n.name, out)
	}
	for i := range out {
		m := &out[i]
		m.without = slices.DeleteFunc(m.without, func(name string) bool { return i < joined[name] })
		switch m.known = m.present > 0; {
		case m.present == 0:
			m.in, m.out, m.without = -1, -1, nil
		case !isCluster, m.present >= m.members: // the others have joined later
			m.without = nil
		case m.present+len(m.without) < m.members:
			m.without = append(m.without, removedNode)
		}
	}
	return out
}

// joinOf returns the index of the moment at which a node has joined: the cluster has grown, and the node's history
// begins directly after that. It returns 0 if there is no such moment.
func joinOf(name string, all []moment) int {
	const startup = 2 // steps until the first complete sample
	first := slices.IndexFunc(all, func(m moment) bool { return !slices.Contains(m.without, name) })
	for i := first; i > 0 && i >= first-startup; i-- {
		if before := all[i-1].members; before > 0 && all[i].members > before {
			return i
		}
	}
	return 0
}

// lastEnd returns the end of the last step that every node has had the time to finish.
func lastEnd(nodes []nodeLoad, now time.Time) time.Time {
	end, due := now.Round(loadStep), now.Add(-loadStep-2*time.Second).Round(loadStep)
	for _, n := range nodes {
		if n.err == nil && n.end.Round(loadStep).Before(end) {
			end = n.end.Round(loadStep)
		}
	}
	if end.Before(due) {
		return due
	}
	return end
}

// histogram counts durations by the bounds of their bucket, in milliseconds.
type histogram map[bucket]float64

// bucket has no width if it is that of the values above all bounds.
type bucket struct{ lower, upper float64 }

func (h histogram) add(bounds []float64, counts []uint32) {
	var b bucket
	for i, n := range counts {
		if b.lower = b.upper; i < len(bounds) {
			b.upper = bounds[i] * 1000
		}
		if n > 0 {
			h[b] += float64(n)
		}
	}
}

// quantile interpolates in a bucket, as Prometheus does. It returns -1 if the histogram is empty.
func (h histogram) quantile(q float64) float64 {
	var rank float64
	for _, n := range h {
		rank += n
	}
	rank *= q
	for _, b := range slices.SortedFunc(maps.Keys(h), func(a, b bucket) int { return cmp.Compare(a.lower, b.lower) }) {
		if rank <= h[b] {
			return b.lower + (b.upper-b.lower)*rank/h[b]
		}
		rank -= h[b]
	}
	return -1
}

// loadCharts has the charts of a page, and says in words what they lack.
type loadCharts struct {
	Charts []chart
	Notes  []loadNote
}

// chartsOf draws the load of the cluster, or that of one node with its syncs.
func chartsOf(nodes []nodeLoad, isCluster bool, now time.Time) loadCharts {
	a := axis{now: now, step: loadStep, hasClock: true}
	var in, out []float64
	var produces, syncs []histogram
	for _, m := range momentsOf(nodes, isCluster, now) {
		a.points, in, out = append(a.points, m.point), append(in, m.in), append(out, m.out)
		produces, syncs = append(produces, m.produces), append(syncs, m.syncs)
	}
	a.window = windowFor(a.points, now)
	charts := []chart{a.chart("Throughput", 1024, display.BytesPerSecond, series{"in", in}, series{"out", out}),
		a.chart("Latency of writes", 2, millis, quantiles(produces)...)}
	if !isCluster {
		charts = append(charts, a.chart("Time of a disk sync", 2, millis, quantiles(syncs)...))
	}
	return loadCharts{charts, loadNotes(nodes, a)}
}

// windowFor shortens the axis while all data is recent, which would otherwise be a sliver at its edge.
func windowFor(points []point, now time.Time) time.Duration {
	oldest := slices.IndexFunc(points, func(p point) bool { return p.known })
	for _, window := range []time.Duration{12 * time.Minute, 30 * time.Minute} {
		if oldest >= 0 && now.Sub(points[oldest].end)+loadStep <= window {
			return window
		}
	}
	return loadWindow
}

func quantiles(all []histogram) []series {
	var p50, p99 []float64
	for _, h := range all {
		p50, p99 = append(p50, h.quantile(0.5)), append(p99, h.quantile(0.99))
	}
	return []series{{"p50", p50}, {"p99", p99}}
}
