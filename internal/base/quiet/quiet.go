// Package quiet is what the replica engine offers to a fetch, so that ranges without new records need not be read.
package quiet

import "github.com/vtop-log/vtop"

// Marks is all that a fetch without records reports to its client about a range.
type Marks struct{ High, Stable, Start vtop.Offset }

// Unknown stands for an answer that has no marks, such as an error.
var Unknown = Marks{High: -1, Stable: -1, Start: -1}

// Leader is one leadership of one range. Its methods are much cheaper than a fetch, but don't look at the node's lease
// deadline.
type Leader interface {
	// Marks returns Unknown once the leadership has ended.
	Marks() Marks
	// Accepts reports whether a fetch would meet neither a wrong epoch nor a divergence.
	Accepts(vtop.FetchSpec) bool
}

// Listener learns that the marks or the lease of a range may have changed.
type Listener interface {
	// Changed must not block or call the node.
	Changed()
}

// Node is the engine's side.
type Node interface {
	// Leader returns nil if this node does not lead the range.
	Leader(vtop.Range) Leader
	// Listen reports every later change of a range until StopListening. The range need not have a local replica.
	Listen(r vtop.Range, l Listener)
	StopListening(r vtop.Range, l Listener)
}

// Reached reports whether a fetch is at the end of what it may see.
func (m Marks) Reached(spec vtop.FetchSpec) bool {
	if m == Unknown {
		return false
	}
	return spec.Offset == m.High || spec.Committed && m.Stable <= spec.Offset && spec.Offset < m.High
}

// Of returns the marks of a fetch that has succeeded.
func Of(result vtop.FetchResult) Marks {
	if result.Diverging != nil || result.HighWatermark < 0 {
		return Unknown
	}
	return Marks{High: result.HighWatermark, Stable: result.LastStable(), Start: result.LogStart}
}
