package diagnosis

import (
	"fmt"
	"strings"

	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/volatile"
)

// volatileNotes has one note for each setting that leads to a directory in memory, with all such nodes.
func (d Diagnosis) volatileNotes() (out []string) {
	for _, setting := range []string{volatile.DataDir, volatile.JournalDir, volatile.Store} {
		if places := d.volatilePlaces(setting); len(places) > 0 {
			out = append(out, fmt.Sprintf("In memory, so %s: %s of %s. To fix that, %s", volatile.Loss(setting), setting,
				strings.Join(places, "; "), volatile.Remedy(setting)))
		}
	}
	return out
}

// volatilePlaces lists the directories with their nodes. Nodes with the same path and file system share an entry.
func (d Diagnosis) volatilePlaces(setting string) (places []string) {
	nodes := map[string][]string{}
	for _, name := range lookup.Members(d.State) {
		local := d.Locals[name]
		if local == nil {
			continue
		}
		for _, dir := range local.VolatileDirs {
			if dir.Setting != setting {
				continue
			}
			place := fmt.Sprintf("%s, %s", dir.Path, dir.FileSystem)
			if nodes[place] == nil {
				places = append(places, place)
			}
			nodes[place] = append(nodes[place], string(name))
		}
	}
	for i, place := range places {
		places[i] = fmt.Sprintf("%s (%s)", phrase.AllOf(nodes[place]), place)
	}
	return places
}
