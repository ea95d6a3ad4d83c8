//go:build cluster

package backup

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// holdDrill starts a drill with two nodes. It waits for the second, which gets another admin address. It returns the
// first one's arguments, as ps shows them, and its gossip key.
func holdDrill(c *harness.Cluster) (args []string, gossipKey string) {
	t, dir := c.T, c.T.TempDir()
	script := fmt.Sprintf(`#!/bin/sh
[ "$2" = scratch1 ] || exec %[2]s "$@" --admin-addr %[3]s
echo "$VTOP_GOSSIP_KEY" "$@" > %[1]s/new && mv %[1]s/new %[1]s/args
exec %[2]s "$@"
`, dir, harness.Binary(t, "vtopd"), c.Nodes[0].Twin(t.TempDir()).Admin) // the twin only provides a free port
	must(0, os.WriteFile(filepath.Join(dir, "vtopd"), []byte(script), 0o700))
	drill := c.Nodes[0].CtlCommand("drill", "restore", "--nodes", "2", "--dir", dir,
		"--vtopd", filepath.Join(dir, "vtopd"))
	must(0, drill.Start())
	t.Cleanup(func() { _ = errors.Join(drill.Process.Signal(os.Interrupt), drill.Wait()) })
	c.Eventually(time.Minute, "the scratch node", func() error {
		text, err := os.ReadFile(filepath.Join(dir, "args"))
		key, line, _ := strings.Cut(string(text), " ")
		args, gossipKey = strings.Fields(line), key
		return err
	})
	return args, gossipKey
}

func TestDrillRestore_OnlyTheDrillReachesItsCluster(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--store", t.TempDir()}})
	ctl(c, 0, "backup", "now")
	args, gossipKey := holdDrill(c)
	flag := func(name string) string { return args[slices.Index(args, name)+1] }
	if gossipKey == "" || slices.Contains(args, gossipKey) {
		t.Errorf("the gossip key is missing, or on the command line %q", args)
	}
	if mode := must(os.Stat(filepath.Dir(flag("--data-dir")))).Mode().Perm(); mode != 0o700 {
		t.Errorf("the scratch directory has the mode %o, want 700", mode)
	}
	ping := func(options ...kgo.Opt) error {
		client := must(kgo.NewClient(append(options, kgo.SeedBrokers(flag("--kafka-addr")))...))
		defer client.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		return client.Ping(ctx)
	}
	withCertificate := func(certs ...tls.Certificate) kgo.Opt {
		return kgo.DialTLSConfig(&tls.Config{InsecureSkipVerify: true, Certificates: certs})
	}
	own := must(tls.LoadX509KeyPair(flag("--tls-cert"), flag("--tls-key")))
	c.Eventually(time.Minute, "the Kafka port", func() error { return ping(withCertificate(own)) })
	if ping() == nil || ping(withCertificate()) == nil {
		t.Error("the Kafka port serves a client without a certificate")
	}
	admin := adminapi.NewClient(flag("--admin-addr"), nil)
	defer admin.Close()
	if _, err := adminapi.GetStatus.Call(t.Context(), admin, adminapi.None{}); err == nil {
		t.Error("the admin port serves a client without a certificate")
	}
}
