//go:build cluster

package cluster

import (
	"testing"

	"github.com/vtop-log/vtop/test/harness"
)

// What a share group keeps while it has no members.
func TestQueue_RemembersWithoutMembers(t *testing.T) {
	d := daily{t: t, c: harness.Start(t, harness.Options{Nodes: 3, Flags: steady})}
	d.run("a topic is created again", func(d daily) { shell{d, d.t.TempDir()}.queueRecreated() })
	d.run("records are given up", func(d daily) { shell{d, d.t.TempDir()}.queueGivesUp() })
}

func (s shell) queueRecreated() {
	const member = "vtopctl topic consume again --group again --queue -o raw "
	s.topic("again", 1)
	s.do(member + `; vtopctl topic delete again`)
	s.expect(0, `vtopctl group describe again`, `begins at offset 0 .* again`, "")
	s.topic("again", 3)
	s.do(`seq 20 | sed 's/.*/&=&/' | vtopctl topic produce -K = again`)
	s.expect(0, member+`| sort -n | cmp - <(seq 20)`, `\A\z`, `\A\z`)
}

func (s shell) queueGivesUp() {
	const status = `vtopctl status | tr -s '\n ' ' '`
	member := s.queue("lossy", 1, "102", "--config share.delivery.count.limit=2")
	s.do(member + `--ack reject -n 2; ` + member + `--ack release
		until vtopctl group describe lossy | grep 'total lag 0'; do ` + member + `--ack release -n 1; done`)
	check := func() {
		s.expect(0, `vtopctl group describe lossy`,
			`(?s)without a dead letter: 102 records.*lossy/0 +0-1 +2 +rejected\nlossy/0 +2-101 +100 +delivery_limit`, "")
		s.problem(`Group "lossy" has given up 102 records without a dead letter: lossy/0 at 0-1, lossy/0 at 2-101`)
	}
	check()
	for _, n := range s.c.Nodes {
		n.Kill()
	}
	for _, n := range s.c.Nodes {
		n.Start()
	}
	s.c.WaitReady()
	check()
	s.do(`vtopctl topic trim lossy/0 --before 50 --yes`)
	s.problem(`given up 52 records without a dead letter: lossy/0 at 50-101`)
	s.do(`vtopctl group offsets reset lossy lossy --to 100`)
	s.expect(1, `grep 'given up' <(`+status+`; vtopctl group describe lossy)`, `\A\z`, "")
	s.prints(member, "101\n102\n")
}
