package reporters

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/vtop-log/vtop/test/external"
)

// Host is a process with producers of one client library. It is killed when the test ends. Its methods are safe for
// concurrent use.
type Host struct {
	Client   Client
	commands *os.File
	process  *external.Process

	mu        sync.Mutex
	producers []*Producer // the name of a producer ends with its index
}

// Start starts a host. It skips the test if Python or Java is not installed.
func Start(t testing.TB, client Client) *Host {
	t.Helper()
	h, err := TryStart(t, client)
	if errors.Is(err, external.ErrNotInstalled) {
		t.Skipf("did not run: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// TryStart is like Start, but returns external.ErrNotInstalled instead of skipping the test.
func TryStart(t testing.TB, client Client) (*Host, error) {
	cmd, err := client.command()
	if err != nil {
		return nil, err
	}
	input, commands, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer input.Close()
	t.Cleanup(func() { _ = commands.Close() })
	events, output, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer output.Close()
	h := &Host{Client: client, commands: commands}
	var reader sync.WaitGroup
	reader.Go(func() { h.readEvents(t, events) })
	t.Cleanup(func() { _ = events.Close(); reader.Wait() })
	cmd.Stdin, cmd.ExtraFiles = input, []*os.File{output}
	if h.process, err = external.Start(t, cmd, filepath.Join(t.TempDir(), string(client)+".log")); err != nil {
		return nil, err
	}
	return h, nil
}

// Open creates an idempotent producer, and does not wait for it to connect.
func (h *Host) Open(seeds []string) *Producer { return h.open(seeds, "") }

// OpenTransactional creates a transactional producer of librdkafka, and waits until it has its producer id.
func (h *Host) OpenTransactional(seeds []string, id string) (*Producer, error) {
	p := h.open(seeds, id)
	return p, p.call("init")
}

func (h *Host) open(seeds []string, transactionalID string) *Producer {
	h.mu.Lock()
	p := &Producer{host: h, name: fmt.Sprintf("%s-%d", h.Client, len(h.producers))}
	h.producers = append(h.producers, p)
	h.mu.Unlock()
	p.command("open", strings.Join(seeds, ","), transactionalID)
	return p
}

// Histories returns the history of every producer so far, including the closed ones.
func (h *Host) Histories() []History {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []History
	for _, p := range h.producers {
		out = append(out, p.History())
	}
	return out
}

func (h *Host) readEvents(t testing.TB, events io.Reader) {
	for lines := bufio.NewScanner(events); lines.Scan(); {
		if err := h.dispatch(lines.Text()); err != nil {
			t.Errorf("event %q: %v", lines.Text(), err)
		}
	}
}

func (h *Host) dispatch(line string) error {
	words := strings.SplitN(line, " ", 4)
	if len(words) != 4 {
		return fmt.Errorf("got %d fields, expected 4", len(words))
	}
	number, err := strconv.Atoi(words[2])
	if err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	index, err := strconv.Atoi(strings.TrimPrefix(words[0], string(h.Client)+"-"))
	if err != nil || index < 0 || index >= len(h.producers) {
		return errors.New("producer not found")
	}
	return h.producers[index].receive(words[1], number, words[3])
}
