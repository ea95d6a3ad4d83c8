package backup

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/vtop-log/vtop/internal/service/archive"
)

// storedKey encrypts the passwords in the recorded stores.
const storedKey = "dGhlIGJhY2t1cCBrZXkgb2YgdGhlIHRlc3RzIDAwMDE=\n"

// storedDir has one store for each change of the format. TestStored_ThisBuild records them. Never change one.
const storedDir = "../../internal/service/archive/testdata"

// storedStores are named by their version. Since feature level 7, a point can have a deleted topic. Version 2 has a
// tiered one, version 3 one that has outlived its purge, version 4 an imported one, version 5 packs, version 6 a
// share group, version 7 a record that waits for its dead letter, version 8 a topic after its cut-over, and
// version 9 one with a gap.
var storedStores = []string{"store-1", "store-1-level-7", "store-2", "store-3", "store-4", "store-5", "store-6",
	"store-7", "store-8", "store-9"}

// checkStored compares the last point of a store with what TestStored_ThisBuild has done.
func checkStored(t *testing.T, s store) {
	if v := s.verify(); len(v.Broken) > 0 || len(v.Intact) < 2 {
		t.Errorf("the store has %+v", v)
	}
	s.wantValues("orders", "committed-0 committed-2")
	p := s.lastPoint()
	orders := p.Contents[slices.IndexFunc(p.Contents, func(t archive.Topic) bool { return t.Name == "orders" })]
	offset, users := orders.Ranges[0].Offsets[0], must(p.OpenUsers(must(archive.ReadKey(privateFile(t, storedKey)))))
	got := fmt.Sprintln(orders.Config, orders.Factor, p.Defaults, offset.Group, offset.Offset, offset.Metadata, p.Users,
		users[0].Credentials[0].Iterations, p.ACLs[0].Principal, p.ACLs[0].Name, p.Quotas[0].Produce)
	if want := "map[retention.ms:-1] 1 map[retention.bytes:5000000] billing 2 note [alice] 4096 User:alice orders " +
		"1048576\n"; got != want {
		t.Errorf("the point has\n%swant\n%s", got, want)
	}
	if _, err := p.OpenUsers(must(archive.ReadKey(privateFile(t, "A"+storedKey[1:])))); err == nil {
		t.Error("another key opens the passwords")
	}
}

func TestStored_EveryVersionIsRead(t *testing.T) {
	for _, dir := range storedStores {
		checkStored(t, openStore(t, filepath.Join(storedDir, dir), 0))
	}
}
