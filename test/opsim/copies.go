package opsim

import (
	"fmt"
	"slices"
	"time"
)

// holding is a record at one isolation level. A copy in which a committed record is aborted does not replace it.
type holding struct {
	value     string
	committed bool
}

func (v view) holdings() (all []holding) {
	for _, d := range v.uncommitted {
		all = append(all, holding{d.value, false})
	}
	for _, d := range v.committed {
		all = append(all, holding{d.value, true})
	}
	return all
}

// checkCopies returns an error if the only copy of a record was deleted early. A record of a complete point must be in
// a live topic or in some point of the store, until that point is older than keep or the topic is purged.
func (w *world) checkCopies(st *store) error {
	held := w.heldWith(st)
	for _, p := range slices.Backward(st.points) {
		if !p.complete || time.Since(p.at()) >= keep || st.bucket.has(p.key) {
			continue
		}
		if err := p.checkHeld(held); err != nil {
			return err
		}
	}
	return nil
}

// checkHeld returns an error if a record of a deleted point is held nowhere else.
func (p *point) checkHeld(held map[holding]bool) error {
	age := time.Since(p.at()).Round(time.Second)
	for id, t := range p.contents {
		for _, h := range t.holdings() {
			if !held[h] && !p.purged[id] {
				return fmt.Errorf("the only copy of record %s of %s (committed: %t) is deleted: %s had it %s ago, "+
					"and points are kept for %s", h.value, t.name, h.committed, p.name, age, keep)
			}
		}
	}
	return nil
}

// heldWith returns the records that a store has, or the live topics of a cluster that uses it.
func (w *world) heldWith(st *store) map[holding]bool {
	held := map[holding]bool{}
	add := func(v view) {
		for _, h := range v.holdings() {
			held[h] = true
		}
	}
	for _, p := range st.kept() {
		for _, t := range p.contents {
			add(t.view)
		}
	}
	for _, s := range w.sitesWith(st) {
		for _, t := range s.model.live() {
			add(t.restored().view())
		}
	}
	return held
}

func (w *world) sitesWith(st *store) (sites []*site) {
	for _, s := range w.sites {
		if s.store == st {
			sites = append(sites, s)
		}
	}
	return sites
}
