//go:build cluster

package ecosystem

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/vtop-log/vtop/transport/transporttest"
)

var connect = program{
	name: "Kafka Connect", short: true, scenario: runConnect,
	done: "Two distributed workers copy a growing file through a topic, with the file source and sink. The topic's " +
		"leader is killed. Then the worker that runs the source is killed with kill -9.",
	settings: []setting{
		quickStart, frequentOffsets,
		{"scheduled.rebalance.max.delay.ms=0 consumer.session.timeout.ms=10000",
			"The killed worker's tasks move without the default waits of 5 min and 45 s."},
	},
}

var connectExactlyOnce = program{
	name: "Kafka Connect, exactly once", scenario: runConnectExactlyOnce,
	done: "The file source copies a growing file to a topic, on one of two distributed workers. That worker is killed " +
		"and replaced.",
	settings: []setting{
		{"exactly.once.source.support=enabled", exactlyOnceMode}, quickStart,
		{"offset.flush.interval.ms=1000", "The length of a transaction, because the connector has " +
			"`transaction.boundary=interval`. It is then open long enough for a kill."},
		{"scheduled.rebalance.max.delay.ms=0", "The killed worker's task moves without the default wait of 5 min."},
	},
}

var (
	quickStart      = setting{"plugin.discovery=service_load", "A worker starts without scanning all classes."}
	frequentOffsets = setting{"offset.flush.interval.ms=1000",
		"Offsets are stored during the failover. The default is 60 s."}
)

// worker is the address of a Connect worker's HTTP API. It is also the id of the worker and the name of its process.
type worker string

func startWorker(r *run, pairs ...string) worker {
	addr := transporttest.FreeAddr(r.t)
	pairs = append(pairs, "bootstrap.servers="+r.vtop.bootstrap(), "listeners=http://"+addr, "group.id=connect",
		"config.storage.topic=connect-configs", "offset.storage.topic=connect-offsets", "status.storage.topic=connect-status")
	r.java(addr, r.jars("connect")+"/*", "org.apache.kafka.connect.cli.ConnectDistributed",
		r.file(addr+".properties", r.settings(pairs...)...))
	return worker(addr)
}

func (w worker) get(path string, out any) error {
	return rest("GET", "http://"+string(w)+path, nil, out)
}

func (w worker) addConnector(r *run, name string, config map[string]string) {
	r.eventually("connector "+name, func() error {
		return rest("PUT", "http://"+string(w)+"/connectors/"+name+"/config", config, new(any))
	})
}

// taskOwner waits until the task of a connector runs, and returns its worker.
func (w worker) taskOwner(r *run, connector string) worker {
	var task struct {
		State, Trace string
		Worker       worker `json:"worker_id"`
	}
	r.eventually("task of "+connector, func() error {
		err := w.get("/connectors/"+connector+"/tasks/0/status", &task)
		if err == nil && task.State != "RUNNING" {
			err = fmt.Errorf("the task is %s: %s", task.State, task.Trace)
		}
		return err
	})
	return task.Worker
}

// storedPosition returns nil if the file source has stored the given position in the topic connect-offsets.
func (w worker) storedPosition(want int64) error {
	var got struct {
		Offsets []struct{ Offset struct{ Position int64 } }
	}
	err := w.get("/connectors/source/offsets", &got)
	if err == nil && (len(got.Offsets) != 1 || got.Offsets[0].Offset.Position != want) {
		err = fmt.Errorf("stored offsets are %+v, want position %d", got.Offsets, want)
	}
	return err
}

func startTextWorker(r *run) worker {
	const converter = ".converter=org.apache.kafka.connect.storage.StringConverter"
	return startWorker(r, "key"+converter, "value"+converter)
}

// startFileCopy creates the input file and the topic "lines", and waits for two workers.
func startFileCopy(r *run) (in *os.File, a, b worker) {
	r.row.version = r.version(r.jars("connect"), "connect-runtime")
	r.vtop.create(1, nil, "lines")
	in, err := os.Create(r.path("in.txt"))
	r.must(err)
	r.t.Cleanup(func() { _ = in.Close() })
	a, b = startTextWorker(r), startTextWorker(r)
	r.eventually("two workers", func() error { return cmp.Or(a.get("/health", new(any)), b.get("/health", new(any))) })
	return in, a, b
}

func line(i int) entry { return entry{value: fmt.Sprint("line-", i)} }

func writeLine(r *run, to io.Writer) func(i int) {
	return func(i int) {
		_, err := fmt.Fprintln(to, line(i).value)
		r.must(err)
	}
}

func runConnect(r *run) {
	in, a, b := startFileCopy(r)
	a.addConnector(r, "source", map[string]string{"connector.class": "FileStreamSource", "file": in.Name(),
		"topic": "lines"})
	b.addConnector(r, "sink", map[string]string{"connector.class": "FileStreamSink", "file": r.path("out.txt"),
		"topics": "lines"})

	var copied atLeastOnce
	var output []string
	f := flow{
		write: writeLine(r, in),
		check: func(n int) error {
			text, err := os.ReadFile(r.path("out.txt"))
			output = strings.Fields(string(text))
			got := generate(len(output), func(i int) entry { return entry{value: output[i]} })
			return cmp.Or(err, copied.compare(got, generate(n, line)))
		},
	}
	r.throughFailover("lines", 0, f)

	size, err := in.Seek(0, io.SeekCurrent)
	r.must(err)
	r.eventually("stored offsets", func() error {
		return cmp.Or(a.storedPosition(size), r.vtop.committedAll("connect-sink", "lines"), f.check(inputs))
	})
	before, owner := len(output), a.taskOwner(r, "source")
	f.feed(inputs, inputs+moreInputs/2)
	r.stop(string(owner), syscall.SIGKILL)
	f.feed(inputs+moreInputs/2, inputs+moreInputs)
	r.eventually("output after a worker was killed", func() error { return f.check(inputs + moreInputs) })
	if slices.Contains(output[before:], line(0).value) {
		r.must(errors.New("the other worker started from the first line instead of the stored offset"))
	}
	r.found("%s; the other worker continued from the stored offset", copied)
}

func runConnectExactlyOnce(r *run) {
	in, a, b := startFileCopy(r)
	a.addConnector(r, "source", map[string]string{"connector.class": "FileStreamSource", "file": in.Name(),
		"topic": "lines", "exactly.once.support": "required", "transaction.boundary": "interval"})
	f := &faults{r: r, topic: "lines", flow: flow{
		write: writeLine(r, in),
		check: func(n int) error { return r.vtop.holds("lines", generate(n, line)) },
	}}
	f.killNodes()
	f.killProgram(crash{
		prepare: func() string {
			if a.taskOwner(r, "source") == a {
				a, b = b, a
			}
			return string(b)
		},
		restart: func() { b = startTextWorker(r) },
	})
	f.report("records")
	size, err := in.Seek(0, io.SeekCurrent)
	r.must(err)
	r.eventually("stored offsets", func() error { return a.storedPosition(size) })
}
