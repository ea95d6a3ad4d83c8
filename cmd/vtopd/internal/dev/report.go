package dev

import (
	"encoding/json"
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/vtop-log/vtop/cmd/internal/console"
	"github.com/vtop-log/vtop/internal/base/freeport"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/volatile"
)

// report is the line of JSON. Users' tests read it, so fields may only be added.
type report struct {
	Bootstrap string       `json:"bootstrap"`
	Admin     string       `json:"admin"`
	Console   string       `json:"console"`
	DataDir   string       `json:"data_dir"`
	Nodes     []nodeReport `json:"nodes"`
}

type nodeReport struct {
	Name  string `json:"name"`
	PID   int64  `json:"pid"`
	Kafka string `json:"kafka"`
	Admin string `json:"admin"`
	Log   string `json:"log"`
}

func (c *cluster) printJSON(link console.Link) error {
	r := report{Console: link.URL, DataDir: c.dir}
	var kafka, admin []string
	for _, n := range c.nodes {
		node := nodeReport{n.name, n.pid.Load(), freeport.Addr(n.kafka), freeport.Addr(n.admin), c.logOf(n)}
		r.Nodes, kafka, admin = append(r.Nodes, node), append(kafka, node.Kafka), append(admin, node.Admin)
	}
	r.Bootstrap, r.Admin = strings.Join(kafka, ","), strings.Join(admin, ",")
	out := json.NewEncoder(c.JSON)
	out.SetEscapeHTML(false)
	return out.Encode(r)
}

// printStart also warns of data in memory, because the nodes log only to files.
func (c *cluster) printStart() {
	fmt.Fprintf(c.Out, "starting %s, data under %s\n", phrase.Counted(len(c.nodes), "node"), c.DataDir)
	c.Client.printWhatToAdd(c.Out)
	for _, n := range c.nodes {
		if dirs := volatile.Find(c.dirOf(n), "", ""); len(dirs) > 0 && !c.Ephemeral {
			fmt.Fprintf(c.Out, "%s is in memory (%s): %s. To keep them, use a --data-dir on a disk\n", dirs[0].Path,
				dirs[0].FileSystem, volatile.Loss(volatile.DataDir))
			return
		}
	}
}

func (c *cluster) printTable() {
	w := tabwriter.NewWriter(c.Out, 0, 4, 3, ' ', 0)
	fmt.Fprintln(w, "NODE\tPID\tKAFKA\tADMIN\tPEER\tLOG")
	for _, n := range c.nodes {
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%s\n", n.name, n.pid.Load(), freeport.Addr(n.kafka), freeport.Addr(n.admin),
			freeport.Addr(n.peer), c.logOf(n))
	}
	_ = w.Flush()
	fmt.Fprintln(c.Out, "ready. Try:")
	ctl, login := c.vtopctl(), strings.Join(append([]string{""}, c.Client.kafkaFlags()...), " ")
	if c.Client.user() != "" {
		fmt.Fprintf(c.Out, "  %s %s\n", ctl, c.Client.createUser())
	}
	fmt.Fprintf(c.Out, `  seq 1 1000 | %[2]s topic produce numbers --create%[3]s
  %[2]s topic consume numbers --last 3%[3]s
  %[2]s lease list
  %[2]s drill leader-kill%[3]s
Kafka clients connect to %[1]s. Ctrl-C stops the cluster.
`, freeport.Addr(c.nodes[0].kafka), ctl, login)
}
