package fsm

import (
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/inside"
)

// StoreView says whether a node has found a point of the cluster in its own store.
type StoreView struct {
	Node vtop.NodeName `cbor:"1,keyasint,omitempty"`
	// Failure is empty if it has. Silent is set if the node has not responded, so that nothing is known of its store.
	Failure string `cbor:"2,keyasint,omitempty"`
	Silent  bool   `cbor:"3,keyasint,omitempty"`
}

// StoreViews has one view for each node.
type StoreViews struct {
	Nodes []StoreView `cbor:"1,keyasint,omitempty"`
}

func (v *StoreViews) list() []StoreView {
	if v == nil {
		return nil
	}
	return v.Nodes
}

// Unseen returns the views of the nodes that have a replica of a range, and have not seen the store. The view of a node
// that was not asked yet has no Failure. Below the feature level, no node is asked, and the result is empty.
func (b Backups) Unseen(_ inside.Key, r *Range, level Level) (views []StoreView) {
	if !feature.Enabled(feature.StoreViews, level) {
		return nil
	}
	for _, rep := range r.Replicas {
		i := slices.IndexFunc(b.Views, func(v StoreView) bool { return v.Node == rep.Node })
		switch {
		case rep.Lost != "":
		case i < 0:
			views = append(views, StoreView{Node: rep.Node, Silent: true})
		case b.Views[i].Failure != "":
			views = append(views, b.Views[i])
		}
	}
	return views
}
