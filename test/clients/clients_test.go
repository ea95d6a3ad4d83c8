//go:build cluster

package clients

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/vtop-log/vtop/test/harness"
)

// lanes is the number of clients that run in parallel, each against its own cluster. Scenarios mostly wait.
const lanes = 2

// Tests every feature with every client, against three vtopd processes.
func TestClients_Vtop(t *testing.T) { plainMatrix(t, "vtop", allClients(), allFeatures()) }

// plainMatrix runs a matrix with a plaintext cluster of three nodes in each lane.
func plainMatrix(t *testing.T, name string, clients []*client, features []feature) {
	var clusters []target
	for range lanes {
		clusters = append(clusters, vtop{harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--log-level", "info"}})})
	}
	matrix(t, name, clients, features, clusters, func(_ *testing.T, lane target) target { return lane })
}

// matrix tests every feature with every client and saves the results. Each client has a lane to itself and runs the
// features in order, against the server that open returns. Features that mostly wait run at the end, together in the
// first lane. The regular expressions VTOP_CLIENTS and VTOP_FEATURES select a subset.
func matrix(t *testing.T, name string, everyone []*client, all []feature, free []target,
	open func(t *testing.T, lane target) target) {
	clients, features := chosen(t, everyone, all)
	first, pool := free[0], make(chan target, len(free))
	for _, lane := range free {
		pool <- lane
	}
	res := newResults(name)
	var run atomic.Int32
	one := func(t *testing.T, c *client, f feature, lane target) {
		if err := c.prepared(); err != nil {
			res.add(result{Client: c.name, Feature: f.name, Outcome: notRun, Detail: err.Error()})
			if os.Getenv("VTOP_CLIENTS_STRICT") != "" {
				t.Fatal(err)
			}
			t.Skipf("did not run: %v", err)
		}
		judge(res, c, f, &cell{t: t, target: open(t, lane), client: c, topic: fmt.Sprintf("%s-%03d", name, run.Add(1))})
	}
	t.Run("alone", func(t *testing.T) {
		for _, c := range clients {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				lane := <-pool
				defer func() { pool <- lane }()
				for _, f := range features {
					if !f.waits {
						t.Run(f.name, func(t *testing.T) { one(t, c, f, lane) })
					}
				}
			})
		}
	})
	t.Run("together", func(t *testing.T) {
		for _, c := range clients {
			for _, f := range features {
				if f.waits {
					t.Run(c.name+"/"+f.name, func(t *testing.T) { t.Parallel(); one(t, c, f, first) })
				}
			}
		}
	})
	if err := res.keep(os.Getenv("VTOP_CLIENTS") == "" && os.Getenv("VTOP_FEATURES") == ""); err != nil {
		t.Error(err)
	}
}

// judge tests one feature with one client and records the result. Only a failure with a known cause is accepted.
func judge(res *results, c *client, f feature, x *cell) {
	err := x.try(f)
	out := result{Client: c.name, Version: c.version, Feature: f.name}
	var none unsupported
	var absent notHere
	switch {
	case err == nil:
		out.Outcome = ok
		res.add(out)
	case errors.As(err, &none):
		out.Outcome, out.Detail = lacks, string(none)
		res.add(out)
		x.t.Skipf("not supported by the library: %s", string(none))
	case errors.As(err, &absent):
		out.Outcome, out.Detail = notRun, string(absent)
		res.add(out)
		x.t.Skipf("cannot be tested on this server: %s", string(absent))
	default:
		out.Outcome, out.Detail, out.Cause = failed, err.Error(), explained(res.server, c.name, f.name, err.Error())
		res.add(out)
		if out.Cause != "" {
			x.t.Skipf("explained: %s: %v", out.Cause, err)
		}
		x.t.Error(err)
	}
}

// try runs the feature. The driver opens its own client to verify the result.
func (x *cell) try(f feature) error {
	cl, err := x.open()
	if err != nil {
		return err
	}
	defer cl.Close()
	x.kgo, x.admin = cl, kadm.NewClient(cl)
	return f.run(x)
}

func chosen(t *testing.T, everyone []*client, all []feature) ([]*client, []feature) {
	t.Helper()
	desired := func(env string) *regexp.Regexp { return regexp.MustCompile("(?i)" + os.Getenv(env)) }
	var clients []*client
	for _, c := range everyone {
		if desired("VTOP_CLIENTS").MatchString(c.name) {
			clients = append(clients, c)
		}
	}
	var features []feature
	for _, f := range all {
		if desired("VTOP_FEATURES").MatchString(strings.ToLower(f.name)) {
			features = append(features, f)
		}
	}
	if len(clients) == 0 || len(features) == 0 {
		t.Fatal("VTOP_CLIENTS and VTOP_FEATURES choose nothing")
	}
	return clients, features
}
