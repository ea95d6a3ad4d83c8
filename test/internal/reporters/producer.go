package reporters

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

const (
	// waitLimit only ends a hung test. It is shorter than the five minutes after which librdkafka gives up on a record.
	waitLimit = 4 * time.Minute
	// batchGap is ten times the clients' default linger.ms.
	batchGap = 50 * time.Millisecond
)

// Producer is one producer in a Host. Only one goroutine may give it commands.
type Producer struct {
	host *Host
	name string

	mu      sync.Mutex
	records []Record
	fatal   error
	calling bool // init, begin or commit has not returned yet
}

// Send sends one record, and does not wait for its report.
func (p *Producer) Send(topic string, index int32) {
	p.mu.Lock()
	number := strconv.Itoa(len(p.records))
	p.records = append(p.records, Record{Value: p.name + "/" + number, Topic: topic, Range: index})
	p.mu.Unlock()
	p.command("send", topic, strconv.Itoa(int(index)), number)
}

// SendBatches sends n records so far apart that a connected producer puts each into a batch of its own. It does not
// wait for their reports.
func (p *Producer) SendBatches(topic string, index int32, n int) {
	for range n {
		p.Send(topic, index)
		time.Sleep(batchGap)
	}
}

// Flush waits until every record has a report. It returns the producer's fatal error, but not the errors of records.
func (p *Producer) Flush() error {
	return p.wait("delivery reports", func() bool {
		return !slices.ContainsFunc(p.records, func(r Record) bool { return r.Outcome == Pending })
	})
}

// Begin begins a transaction.
func (p *Producer) Begin() error { return p.call("begin") }

// Commit commits the transaction.
func (p *Producer) Commit() error { return p.call("commit") }

// Close closes the producer in the background. Call Flush first, or records may get no report.
func (p *Producer) Close() { p.command("close") }

// History returns the records and reports so far.
func (p *Producer) History() History {
	p.mu.Lock()
	defer p.mu.Unlock()
	return History{Records: slices.Clone(p.records), Fatal: p.fatal}
}

func (p *Producer) command(words ...string) {
	if _, err := fmt.Fprintln(p.host.commands, p.name, strings.Join(words, " ")); err != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.fail(err.Error())
	}
}

func (p *Producer) call(command string) error {
	p.mu.Lock()
	p.calling = true
	p.mu.Unlock()
	p.command(command)
	return p.wait(command, func() bool { return !p.calling })
}

// wait polls done under the lock, until it returns true or the producer has a fatal error.
func (p *Producer) wait(what string, done func() bool) error {
	timeout := fmt.Errorf("%s: still waiting for %s after %s", p.name, what, waitLimit)
	err := harness.Within(waitLimit, func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if !p.host.process.Runs() {
			p.fail("its process has exited")
		}
		if p.fatal == nil && !done() {
			return timeout
		}
		return nil
	})
	return errors.Join(err, p.History().Fatal)
}

// fail keeps the first fatal error. The caller holds the lock.
func (p *Producer) fail(text string) {
	if p.fatal == nil {
		p.fatal = fmt.Errorf("%s has a fatal error: %s", p.name, text)
	}
}

func (p *Producer) receive(event string, number int, detail string) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch outcome := Outcome(event); {
	case event == "done":
		p.calling = false
	case event == "fatal":
		p.fail(detail)
	case number < 0 || number >= len(p.records) || p.records[number].Outcome != Pending:
		return errors.New("the record was not sent, or already has a report")
	case outcome == Delivered:
		p.records[number].Outcome, p.records[number].Reported = outcome, time.Now()
		p.records[number].Offset, err = strconv.ParseInt(detail, 10, 64)
	case outcome == Expired, outcome == Failed:
		p.records[number].Outcome, p.records[number].Error = outcome, detail
	default:
		return errors.New("unknown event")
	}
	return err
}
