package external

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/transport/transporttest"
)

const natsVersion = "v2.15.3"

// NATS is a cluster of three NATS servers with JetStream.
type NATS struct {
	// URLs are the addresses for clients, Dirs the data directories, and PIDs the processes.
	URLs, Dirs []string
	PIDs       []int
}

// StartNATS builds NATS and starts a cluster, without waiting until it is ready. With syncAlways, JetStream syncs every
// write. By default it syncs every two minutes.
func StartNATS(t testing.TB, syncAlways bool) *NATS {
	t.Helper()
	bin, err := Cached("nats-"+natsVersion, nil, func(dir string) error {
		return Download(dir, "env", "CGO_ENABLED=0", "GOBIN="+dir, GoFlags(), "go", "install",
			"github.com/nats-io/nats-server/v2@"+natsVersion)
	})
	if err != nil {
		t.Fatalf("build NATS: %v", err)
	}
	routes := []string{transporttest.FreeAddr(t), transporttest.FreeAddr(t), transporttest.FreeAddr(t)}
	setting, n := "", &NATS{}
	if syncAlways {
		setting = ", sync_interval: always"
	}
	for i, route := range routes {
		dir, addr := t.TempDir(), transporttest.FreeAddr(t)
		config := filepath.Join(dir, "nats.conf")
		text := fmt.Sprintf("server_name: n%d\nlisten: %q\njetstream { store_dir: %q%s }\n"+
			"cluster { name: bench, listen: %q, routes: [\"nats://%s\"] }\n", i+1, addr, dir, setting, route,
			strings.Join(routes, `", "nats://`))
		if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		p, err := Start(t, exec.Command(filepath.Join(bin, "nats-server"), "-c", config), filepath.Join(dir, "nats.log"))
		if err != nil {
			t.Fatal(err)
		}
		n.URLs, n.Dirs, n.PIDs = append(n.URLs, "nats://"+addr), append(n.Dirs, dir), append(n.PIDs, p.pid)
	}
	return n
}
