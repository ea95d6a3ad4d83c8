//go:build cluster

package imports

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/transporttest"
)

// segmentOf returns the first file of range 0 on the only node of Apache Kafka.
func segmentOf(apache *external.Apache, topic string) string {
	return filepath.Join(apache.Dirs()[0], "data", topic+"-0", fmt.Sprintf("%020d.log", 0))
}

// One byte of one record changes in Kafka's file after its copy, with a valid checksum.
func TestVerify_FindsAPlantedDifference(t *testing.T) {
	apache, c := external.StartApache(t, 1), startTarget(t, 1)
	src := connect(t, apache.Seeds())
	var values []string
	for i := range 5000 {
		values = append(values, fmt.Sprint("order-", i))
	}
	for _, policy := range []string{"delete", "compact"} {
		src.create(policy, ranges, "cleanup.policy="+policy)
		src.write(policy, values...)
	}
	c.ctl("import start old --wait --topics .* --from "+src.address(), 0)
	c.ctl("import verify old", 0, "6 of 6 ranges")
	for _, topic := range []string{"delete", "compact"} {
		data, err := os.ReadFile(segmentOf(apache, topic))
		must(t, err)
		data[bytes.LastIndex(data, []byte("order-4321"))] = 'O'
		for b := range batch.All(data) {
			b.Reseal()
		}
		must(t, os.WriteFile(segmentOf(apache, topic), data, 0o600))
		c.ctl("import verify old --topics "+topic, 1, "0 1 offset 4321: the values differ", "2 of 3 ranges")
	}
}

const password = "open sesame"

// Each mistake at the start is refused with its cause. Each later fault is reported, costs no copied record, and leaves
// the other topics alone.
func TestFaults_OfApacheKafka(t *testing.T) {
	apache, c := external.StartApacheWithACLs(t, password, "admin", "copier"), startTarget(t, 1)
	src := connect(t, apache.Seeds(), kgo.SASL(plain.Auth{User: "admin", Pass: password}.AsMechanism()))
	all := []string{"good", "denied", "again", "lossy"}
	for _, topic := range all {
		src.create(topic, 1)
		src.write(topic, "a", "b")
	}
	login := func(password string) string {
		return c.saveLogin("old", `user = "copier"`, `sasl-mechanism = "plain"`, fmt.Sprintf("password = %q", password))
	}
	permission := func(op kadm.ACLOperation, topics ...string) *kadm.ACLBuilder {
		return kadm.NewACLs().Allow("User:copier").AllowHosts("*").Topics(topics...).Operations(op).
			ResourcePatternType(kadm.ACLPatternLiteral)
	}
	allow := func(op kadm.ACLOperation, topics ...string) {
		_, err := src.admin.CreateACLs(t.Context(), permission(op, topics...))
		must(t, err)
	}

	const start = "import start old --wait --topics .* --from "
	c.ctl(start+transporttest.FreeAddr(t), 3, "connection refused", "check that the source runs")
	c.ctl(start+c.address(), 3, "belong to this cluster")
	c.ctl(start+src.address(), 3, "--login has TLS and a user")
	withLogin := start + src.address() + " --login old"
	c.ctl(withLogin, 3, "old.toml", "every node needs the file")
	login("wrong")
	c.ctl(withLogin, 3, "refuses the login", "correct user, password")
	file := login(password)
	c.ctl(withLogin, 3, "lists no such topic", "lacks Read")
	allow(kadm.OpDescribe, all...)
	allow(kadm.OpDescribeConfigs, all...)
	c.ctlSoon(withLogin, 3, "ACLs deny", "allow the login's user Read")
	allow(kadm.OpRead, all...) // so it can write nothing
	c.create("good", 1)
	c.ctlSoon(withLogin, 3, "good: this cluster has another topic", "--exclude")
	c.ctl("topic delete good", 0)
	c.ctlSoon(withLogin, 0)

	login("changed")
	c.ctlSoon("status", 0, "refuses the login", "correct user, password")
	login(password)
	src.write("lossy", "c")
	c.awaitOffsets(c.ends, "lossy", 3)
	restart, err := apache.Kill(1)
	must(t, err)
	c.ctlSoon("import status", 1, "good 1 ?", "cannot be reached", "check that the source runs")
	c.ctl("topic consume good", 0, "a", "b")
	c.Nodes[0].Kill()
	info, err := os.Stat(segmentOf(apache, "lossy"))
	must(t, err)
	must(t, os.Truncate(segmentOf(apache, "lossy"), info.Size()-1)) // as after a power cut
	must(t, restart())
	src.write("lossy", "other", "d")
	c.Nodes[0].Start()
	c.WaitReady()

	_, err = src.admin.DeleteACLs(t.Context(), permission(kadm.OpRead, "denied"))
	must(t, err)
	_, err = src.admin.DeleteTopic(t.Context(), "again")
	must(t, err)
	src.create("again", 1)
	src.write("again", "x", "y", "z")
	c.ctlSoon("status --all", 0, "denied/0: the source's ACLs deny", "created again", "vtopctl topic delete",
		"lossy/0: the source has lost records")
	src.write("good", "c")
	src.write("denied", "c")
	for topic, end := range map[string]int64{"good": 3, "denied": 2, "again": 2, "lossy": 3} {
		c.awaitOffsets(c.ends, topic, end)
		c.awaitOffsets(c.starts, topic, 0)
	}
	verify := "import verify old --patience 2s --login-file " + file
	c.ctl(verify, 1, "1 of 4 ranges", "offset 2: the keys differ")

	allow(kadm.OpRead, "denied")
	const free = "import start old --exclude again-saved"
	c.ctl("topic copy again again-saved", 1, free)
	c.ctl(free, 1, "note: again: the topic was deleted")
	c.ctl("topic copy again again-saved", 0)
	c.ctl("topic delete again", 0, "copies the topic again")
	c.ctl("topic delete lossy", 0)
	c.ctlSoon(verify, 0, "compared 13 records")
	c.ctlSoon("import status", 0)
	if strings.Contains(c.Nodes[0].Log(), password) {
		t.Error("the log has the password")
	}
}

// The source needs TLS and SCRAM. One node lacks the file at first, and a viewer may not start an import.
func TestLogin_TLSAndSCRAM(t *testing.T) {
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	c := &target{Cluster: harness.Start(t, harness.Options{Nodes: 3, TLS: true,
		NodeFlags: func(i int) []string { return []string{"--import-logins", dirs[i]} }})}
	certs := c.CertDir()
	from := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--kafka-tls-cert", certs + "/n1.crt",
		"--kafka-tls-key", certs + "/n1.key", "--kafka-sasl-mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512,PLAIN"}})
	from.MustCtl("topic", "create", "orders")
	create := from.Nodes[0].CtlCommand("user", "create", "copier", "--password-stdin")
	create.Stdin = strings.NewReader(password)
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	roots, err := input.ReadAuthorities(certs + "/ca.crt")
	must(t, err)
	src := connect(t, from.Bootstrap(), kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),
		kgo.SASL(plain.Auth{User: "copier", Pass: password}.AsMechanism()))
	save := func(nodes int, lines ...string) (path string) {
		for _, c.logins = range dirs[:nodes] {
			path = c.saveLogin("old", append(lines, `user = "copier"`, fmt.Sprintf("password = %q", password))...)
		}
		return path
	}
	start, ca := "import start old --wait --login old --topics orders --from "+src.address(), `tls-ca = "`+certs+`/ca.crt"`
	save(2)
	c.ctl(start, 3, "TLS")
	save(2, "tls = true")
	c.ctl(start, 3, "set tls-ca")
	save(2, ca)
	c.ctl(start, 3, "node n3: cannot use the login")
	c.ctl(start+" --login ../old", 3, "without a directory")
	save(3, ca)
	c.ctl("cert issue guest --operator --role viewer --dir "+certs, 0)
	viewer := fmt.Sprintf(" --tls-cert %s/guest.crt --tls-key %[1]s/guest.key", certs)
	c.ctl(start+viewer, 3)
	c.ctl("import status"+viewer, 0, "no import is running")
	for i, mechanism := range []string{"", "SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"} {
		file := save(3, ca, fmt.Sprintf("sasl-mechanism = %q", mechanism))
		c.ctl(start, 0)
		src.write("orders", "a")
		c.ctl("import verify old --login-file "+file, 0, fmt.Sprintf("compared %d record", i+1))
	}
}

// The source gives up a range, which moves its log start to its end. The copy then has the only records.
func TestFaults_TheSourceGivesUpARange(t *testing.T) {
	from, c := startTarget(t, 1), startTarget(t, 3)
	from.create("orders", 1)
	from.write("orders", "first", "second")
	c.ctl("import start old --wait --replicas 1 --topics orders --from "+from.address(), 0)
	dir := from.RangeDir("orders", 0, from.Nodes[0])
	from.Nodes[0].Stop(time.Minute)
	must(t, os.RemoveAll(dir))
	from.Nodes[0].Start()
	from.ctlSoon("range recover orders/0 --from n1 --empty --accept-data-loss --confirm orders/0", 0)
	c.ctlSoon("import status", 1, "the source has lost records")
	c.ctl("topic consume orders", 0, "first", "second")
	c.ctl("import verify old", 1, "the source has lost records")

	c.ctl("topic delete orders", 0)
	from.write("orders", "third")
	c.ctlSoon("import verify old", 0, "compared 1 record")
	killHolder(c.Cluster, "orders")
	c.ctlSoon("import status", 1, "too many of its replicas are down")
}
