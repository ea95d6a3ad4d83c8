package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func TestJoin_ManySlicesBecomeTwoSegments(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := openStore(t, dir, 0)
	source := startNode(t, s, rarely)
	r, values, keys := source.create("orders"), []string{}, []string{}
	for i := range 20 {
		values = append(values, fmt.Sprint(i))
		source.write(r, values[i])
		source.backUp()
		keys = append(keys, s.lastKey("orders"))
	}
	must(source.Engine().DeleteRecords(t.Context(), r, 3))
	source.backUp()

	target, path := startTarget(t, s, ""), filepath.Join(dir, keys[10])
	stored := must(os.ReadFile(path))
	for _, at := range []int{20, len(stored) - 3} { // in the manifest, and in the records
		damaged := slices.Clone(stored)
		damaged[at]++
		must(0, os.WriteFile(path, damaged, 0o600))
		refused(t, target.restore(adminapi.RestoreRequest{}), "orders/0", keys[10], "damaged", "backup verify")
		target.wantNoReplicas()
	}
	must(0, os.WriteFile(path, stored, 0o600))
	must(0, target.restore(adminapi.RestoreRequest{}))
	target.wantValues("orders", strings.Join(values[3:], " "))
	var ends []vtop.Offset
	for seg := range target.State().Catalogue(target.rangeOf("orders")) {
		ends = append(ends, seg.End)
	}
	if !slices.Equal(ends, []vtop.Offset{19, 20}) {
		t.Errorf("the segments end at %v, want at 19 and 20", ends)
	}
}
