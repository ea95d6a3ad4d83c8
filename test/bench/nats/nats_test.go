//go:build cluster

package nats

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/bench/internal/compare"
	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/transport/transporttest"
)

const serverVersion = "v2.15.3"

// BenchmarkNATS is make bench-peers PEER=nats. By default, JetStream syncs every two minutes.
func BenchmarkNATS(b *testing.B) {
	plan := compare.ReadPlan(b, compare.ProducerRows(), 5)
	bin, err := external.Cached("nats-"+serverVersion, nil, func(dir string) error {
		fmt.Fprintln(os.Stderr, "building NATS", serverVersion)
		return external.Download(dir, "env", "CGO_ENABLED=0", "GOBIN="+dir, external.GoFlags(), "go", "install",
			"github.com/nats-io/nats-server/v2@"+serverVersion)
	})
	if err != nil {
		b.Fatalf("build NATS: %v", err)
	}
	deadline := time.Now().Add(compare.PeerLimit)
	plan.Run(b, deadline, compare.StartVtop(b, "vtop", ""), start(b, bin, "nats", ""),
		start(b, bin, "nats-sync", "sync_interval: always"))
}

const config = `server_name: %s
listen: %q
jetstream {
  store_dir: %q
  %s
}
cluster { name: bench, listen: %q, routes: ["nats://%s"] }
`

// start starts three servers with an additional setting of JetStream. It does not wait until they are ready.
func start(t testing.TB, bin, name, setting string) *compare.System {
	routes := []string{transporttest.FreeAddr(t), transporttest.FreeAddr(t), transporttest.FreeAddr(t)}
	var pids []int
	var dirs []string
	urls := map[string]string{}
	for i, route := range routes {
		server, dir, addr := fmt.Sprint("n", i+1), t.TempDir(), transporttest.FreeAddr(t)
		path := filepath.Join(dir, "nats.conf")
		text := fmt.Appendf(nil, config, server, addr, dir, setting, route, strings.Join(routes, `", "nats://`))
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command(filepath.Join(bin, "nats-server"), "-c", path)
		if _, err := external.Start(t, cmd, filepath.Join(dir, "nats.log")); err != nil {
			t.Fatal(err)
		}
		urls[server], dirs, pids = "nats://"+addr, append(dirs, dir), append(pids, cmd.Process.Pid)
	}
	return &compare.System{Name: name, PIDs: func() []int { return pids }, Dirs: dirs,
		Create: func(spec compare.TopicSpec) compare.Topic { return createTopic(t, urls, spec.Ranges) }}
}
