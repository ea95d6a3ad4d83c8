package main

import (
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/node"
	"github.com/vtop-log/vtop/kafka"
)

const (
	// grownJournal is how far the journal grows from node.MinJournal without --journal-size.
	grownJournal = 192 << 20
	// journalMemory is the most memory for each byte of the journal: buffers and garbage collection can each double it.
	journalMemory = 4
)

// fitProcessLimits lowers the settings of c to what the limits of the process allow.
func fitProcessLimits(c *config, log hclog.Logger) {
	var files syscall.Rlimit // Go has already raised the soft limit as far as it can
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		log.Warn("cannot read the limit on open files; assuming that it is high enough", "error", err)
	} else if limit := int(min(files.Cur, math.MaxInt32/8)); c.fitFiles(limit) {
		c.LimitOrigin = fmt.Sprintf("the limit of %d open files (ulimit -n, or LimitNOFILE in systemd)", limit)
		log.Warn("the limit on open files is low, so fewer connections and segments stay open; raise ulimit -n or "+
			"LimitNOFILE", "open_files_limit", limit, "kafka_connections", c.Kafka.MaxConnections,
			"segment_files", c.OpenFiles)
	}
	c.allowJournalGrowth(min(usableMemory(os.DirFS("/")), debug.SetMemoryLimit(-1)))
	if limit, ok := cgroupMemory(os.DirFS("/")); ok {
		c.fitMemory(limit)
		if asked := c.JournalSize; c.fitJournal(limit) {
			log.Warn("the memory limit is too low for --journal-size, so the journal is smaller",
				"asked", input.FormatSize(asked),
				"journal_size", input.FormatSize(c.JournalSize), "memory_limit", input.FormatSize(limit))
		}
		if os.Getenv("GOMEMLIMIT") == "" {
			debug.SetMemoryLimit(limit / 4 * 3) // the rest is for sockets and the page cache
		}
		log.Info("memory is limited by the cgroup", "memory_limit", input.FormatSize(limit), "request_memory",
			input.FormatSize(c.Kafka.RequestBytes), "response_memory", input.FormatSize(c.Kafka.ResponseBytes), "max_request",
			input.FormatSize(c.Kafka.MaxProduceFrame))
	}
}

// fitFiles divides the file descriptors of the process, so that clients cannot take those that the store needs. It
// reports whether the limit lowers the number of connections.
func (c *config) fitFiles(limit int) (lowered bool) {
	c.OpenFiles, c.FlushParallel = max(min(limit/8, 1024), 1), max(min(limit/32, 128), 1)
	flushing := 2 * c.FlushParallel // a segment and its directory
	others := min(limit*5/16, 2048) // the peer and admin ports, Raft, the journals, and reads in progress
	left := max(limit-c.OpenFiles-flushing-others, 1)
	lowered = left < c.Kafka.MaxConnections
	c.Kafka.MaxConnections = min(c.Kafka.MaxConnections, left)
	return lowered
}

// largestJournal leaves a quarter of a memory limit to journaled records.
func largestJournal(limit int64) int64 { return max(limit/4/journalMemory, node.MinJournal) }

// allowJournalGrowth lets the journal follow the load within a memory limit, unless the operator has set its size.
func (c *config) allowJournalGrowth(limit int64) {
	if c.JournalSize == 0 {
		c.JournalSize, c.MaxJournalSize = node.MinJournal, min(grownJournal, largestJournal(limit))
	}
}

// fitJournal fits the journal into the memory limit, and reports whether that lowers the size.
func (c *config) fitJournal(limit int64) (lowered bool) {
	asked := c.JournalSize
	c.JournalSize = min(asked, largestJournal(limit))
	return c.JournalSize < asked
}

// fitMemory lowers the memory budgets that have their default values. The request budget exists twice, and the garbage
// collector can double all of them, so they take at most five eighths of the limit.
func (c *config) fitMemory(limit int64) {
	k, usual := &c.Kafka, kafka.DefaultConfig()
	if k.RequestBytes == usual.RequestBytes && k.MaxProduceFrame <= usual.MaxProduceFrame {
		k.RequestBytes = max(min(k.RequestBytes, limit/8), int64(k.MaxFrame))
		k.MaxProduceFrame = min(k.MaxProduceFrame, int(k.RequestBytes))
	}
	if k.ResponseBytes == usual.ResponseBytes {
		k.ResponseBytes = max(min(k.ResponseBytes, limit/16), int64(k.FetchBytes))
	}
}

// usableMemory returns the memory of the machine, or the limit of the cgroup if that is lower. If both are unknown, it
// returns a limit that is never reached.
func usableMemory(root fs.FS) int64 {
	limit, _ := cgroupMemory(root)
	text, _ := fs.ReadFile(root, "proc/meminfo") // only Linux has it
	var kib int64
	if _, err := fmt.Sscanf(string(text), "MemTotal: %d kB", &kib); err == nil && kib > 0 {
		return min(limit>>10, kib) << 10
	}
	return limit
}

// memoryLimitFiles has the limits of each cgroup controller; version 2 has no name. Above memory.high, the kernel does
// not kill a process, but slows it down until it is of no use.
var memoryLimitFiles = map[string][]string{"": {"memory.max", "memory.high"}, "memory": {"memory.limit_in_bytes"}}

// cgroupMemory returns the lowest memory limit of this process's cgroup and its parents, in version 1 or 2. In a
// container, the process's own cgroup may be mounted as the root.
func cgroupMemory(root fs.FS) (limit int64, ok bool) {
	const unlimited = 1 << 60                          // version 1 has no word for it
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // only Linux has it
	limit = unlimited
	for line := range strings.Lines(string(groups)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controller, group, _ := strings.Cut(rest, ":")
		files, known := memoryLimitFiles[controller]
		for group = path.Clean("/" + group); known; group, known = path.Dir(group), group != "/" {
			for _, file := range files {
				text, _ := fs.ReadFile(root, path.Join("sys/fs/cgroup", controller, group, file))
				if n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && n > 0 {
					limit = min(limit, n)
				}
			}
		}
	}
	return limit, limit < unlimited
}
