//go:build cluster

package badday

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// nameWithin is how soon the status must name a cause. An operator who was paged asks no earlier.
const nameWithin = time.Minute

// status runs the command as an operator does. A node that has exited without a fault ends the day.
func (d *day) status() (s adminapi.Status, _ error) {
	for _, n := range d.members {
		if code, ended := n.Exited(); ended && code != -1 {
			d.t.Fatalf("%s exited with %d", n.Name, code)
		}
	}
	stdout, stderr, code := d.witness().Ctl("status", "-o", "json")
	if err := json.Unmarshal([]byte(stdout), &s); err != nil {
		return s, fmt.Errorf("vtopctl status: exit %d: %s", code, stderr)
	}
	return s, nil
}

// mistakenCut is how long the status may report a cut, while the nodes notice that a machine is silent or has returned.
// No scene has a real one. A node of the release has no limit, because it keeps its old connections after a silence.
const mistakenCut = 15 * time.Second

func isCut(p adminapi.Problem) bool { return p.Kind == kind.NetworkCut }

// watchStatus asks once a second until check passes, and logs each new first line.
func (d *day) watchStatus(limit time.Duration, check func(adminapi.Status) error) error {
	said, uncut := "", time.Now()
	return harness.Within(limit, func() error {
		s, err := d.status()
		if line := fmt.Sprint(s.Summary, errorText(err)); line != said {
			said = line
			d.note("    status: %s", line)
		}
		if i := slices.IndexFunc(s.Problems, isCut); i < 0 || d.mixed {
			uncut = time.Now()
		} else if time.Since(uncut) > mistakenCut {
			d.t.Errorf("for %s, the status has blamed the network between running nodes: %+v", mistakenCut, s.Problems[i])
			uncut = time.Now()
		}
		if err == nil {
			err = check(s)
		}
		if err != nil {
			time.Sleep(time.Second)
		}
		return err
	})
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// isNamed reports whether the fault is among the root causes, and the right node or user gets the blame.
func (f fault) isNamed(s adminapi.Status) bool {
	return slices.ContainsFunc(s.Causes, func(c adminapi.Cause) bool {
		return c.Kind == f.kind && strings.Contains(c.Message, f.culprit)
	}) && (f.node == nil || slices.ContainsFunc(s.Problems, func(p adminapi.Problem) bool {
		return p.Kind == f.kind && p.Subject == f.node.Name
	}))
}

// accusations are the kinds of problems that send an operator to a machine.
var accusations = []string{kind.NodeDown, kind.SlowDisk, kind.DiskStalled, kind.FullDisk}

// awaitNamed waits for one status that names all the faults, and accuses no healthy node.
func (d *day) awaitNamed(faults ...fault) {
	d.t.Helper()
	err := d.watchStatus(nameWithin, func(s adminapi.Status) error {
		for _, f := range faults {
			if !f.isNamed(s) {
				return fmt.Errorf("no cause of the kind %s names %s: %+v", f.kind, f.culprit, s.Causes)
			}
		}
		for _, p := range s.Problems {
			healthy := slices.ContainsFunc(d.healthy(), func(n *harness.Node) bool { return n.Name == p.Subject })
			if healthy && slices.Contains(accusations, p.Kind) {
				return fmt.Errorf("it accuses a healthy node: %+v", p)
			}
		}
		for _, c := range s.Causes {
			d.note("    cause: %s: %s; %s", c.Kind, c.Message, c.Hint)
		}
		return nil
	})
	if err != nil {
		d.t.Errorf("the status after %s: %v", nameWithin, err)
	}
}

// awaitNoProblems waits until the cluster has healed by itself.
func (d *day) awaitNoProblems() {
	d.t.Helper()
	err := d.watchStatus(patience, func(s adminapi.Status) error {
		if s.Health != "ok" {
			return fmt.Errorf("it is %s: %+v", s.Health, s.Problems)
		}
		return nil
	})
	if err != nil {
		d.t.Fatalf("the cluster has had no fault for %s: %v", patience, err)
	}
}
