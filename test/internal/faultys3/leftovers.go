package faultys3

import (
	"context"
	"fmt"

	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/objstore"
)

// Leftovers returns an error unless each reference of each point has its object, and the store has no other object. It
// works with any store.
func Leftovers(ctx context.Context, store objstore.Store) error {
	folders, err := store.Folders(ctx)
	if err != nil {
		return err
	}
	stored := map[string]int64{}
	for _, folder := range folders {
		entries, err := store.List(ctx, folder)
		if err != nil {
			return err
		}
		for _, e := range entries {
			stored[e.Key] = e.Size
		}
	}
	needed := map[string]bool{}
	for name := range stored {
		key, isPoint := archive.ParsePointKey(name)
		if !isPoint {
			continue
		}
		p, err := archive.ReadPoint(ctx, store, key)
		if err != nil {
			return err
		}
		needed[name] = true
		for object, o := range p.Objects() {
			if needed[object] = true; stored[object] != o.Size {
				return fmt.Errorf("point %s needs %s with %d bytes, but the store has %d", key.Name(), object, o.Size,
					stored[object])
			}
		}
	}
	for name := range stored {
		if !needed[name] {
			return fmt.Errorf("no point refers to %s, or to %d more objects", name, len(stored)-len(needed)-1)
		}
	}
	return nil
}
