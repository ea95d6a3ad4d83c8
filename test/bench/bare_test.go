//go:build cluster

package bench

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// The bare quorum is the best latency that three processes can reach on this machine. A leader forwards 1 KiB to two
// followers, all three write and sync it to a prewritten file, and the client gets its response after the second
// sync. It has no protocol, checks, pipelining or other clients, so any additional latency is vtop's overhead.

const (
	bareEnv    = "VTOP_BARE_QUORUM"
	bareRecord = 1 << 10
	bareFile   = 64 << 20

	bareKafkaLeader = "kafka-leader"
)

func TestMain(m *testing.M) {
	if role := os.Getenv(bareEnv); role != "" {
		err := bareProcess(role)
		if errors.Is(err, io.EOF) {
			os.Exit(0) // the client has finished
		}
		fmt.Fprintln(os.Stderr, "bare quorum:", err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// startBareQuorum returns a function that writes one record through a new bare quorum.
func startBareQuorum(b *testing.B) (write func()) {
	b.Helper()
	conn, err := net.Dial("tcp", startBareProcesses(b, "leader"))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { conn.Close() })
	record, answer := make([]byte, bareRecord), make([]byte, 8)
	return func() {
		if _, err := conn.Write(record); err != nil {
			b.Fatal(err)
		}
		if _, err := io.ReadFull(conn, answer); err != nil {
			b.Fatal(err)
		}
	}
}

// startBareProcesses starts a leader with two followers and returns its address. The leader named bareKafkaLeader
// serves the topic "sync" to a Kafka client.
func startBareProcesses(b *testing.B, leader string) string {
	b.Helper()
	dir := b.TempDir()
	return bareStart(b, dir, leader, bareStart(b, dir, "f1", "")+","+bareStart(b, dir, "f2", ""))
}

// bareStart starts one process and returns its address. The process exits when its standard input closes.
func bareStart(b *testing.B, dir, name, followers string) string {
	b.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), bareEnv+"="+filepath.Join(dir, name)+" "+followers)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		b.Fatal(err)
	}
	return strings.TrimSpace(line)
}

// bareProcess runs the leader or a follower.
func bareProcess(role string) error {
	path, followers, _ := strings.Cut(role, " ")
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	if _, err := f.WriteAt(make([]byte, bareFile), 0); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Println(l.Addr())
	if followers == "" {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		return bareFollow(conn, f)
	}
	commit, err := bareLead(f, strings.Split(followers, ","))
	if err != nil {
		return err
	}
	if filepath.Base(path) == bareKafkaLeader {
		return (&bareKafka{addr: l.Addr().(*net.TCPAddr), commit: commit}).listen(l)
	}
	return bareServe(l, commit)
}

func bareServe(l net.Listener, commit func(record []byte) error) error {
	client, err := l.Accept()
	if err != nil {
		return err
	}
	for record := make([]byte, bareRecord); ; {
		if _, err := io.ReadFull(client, record); err != nil {
			return err
		}
		if err := commit(record); err != nil {
			return err
		}
		if _, err := client.Write(record[:8]); err != nil {
			return err
		}
	}
}

func bareSync(f *os.File, seq uint64, record []byte) error {
	if _, err := f.WriteAt(record, int64(seq*bareRecord%bareFile)); err != nil {
		return err
	}
	return unix.Fdatasync(int(f.Fd()))
}

func bareFollow(conn net.Conn, f *os.File) error {
	record, ack := make([]byte, bareRecord), make([]byte, 8)
	for seq := uint64(1); ; seq++ {
		if _, err := io.ReadFull(conn, record); err != nil {
			return err
		}
		if err := bareSync(f, seq, record); err != nil {
			return err
		}
		binary.BigEndian.PutUint64(ack, seq)
		if _, err := conn.Write(ack); err != nil {
			return err
		}
	}
}

// bareAck reports one completed sync.
type bareAck struct {
	who int
	seq uint64
	err error
}

// bareLead connects to the followers, and returns a function that writes a record on a majority.
func bareLead(f *os.File, followers []string) (commit func(record []byte) error, err error) {
	var conns []net.Conn
	acks := make(chan bareAck, 64)
	for i, addr := range followers {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return nil, err
		}
		conns = append(conns, conn)
		go func() {
			ack := make([]byte, 8)
			for {
				_, err := io.ReadFull(conn, ack)
				acks <- bareAck{i + 1, binary.BigEndian.Uint64(ack), err}
				if err != nil {
					return
				}
			}
		}()
	}
	own, mine := make(chan uint64, 1), make([]byte, bareRecord)
	go func() {
		for seq := range own {
			acks <- bareAck{0, seq, bareSync(f, seq, mine)}
		}
	}()
	ends, seq := make([]uint64, 1+len(conns)), uint64(0)
	return func(record []byte) error {
		seq++
		for _, conn := range conns {
			if _, err := conn.Write(record); err != nil {
				return err
			}
		}
		select {
		case own <- seq:
		default: // still syncing the previous record, so the followers form the majority
		}
		for sorted := slices.Sorted(slices.Values(ends)); sorted[1] < seq; sorted = slices.Sorted(slices.Values(ends)) {
			ack := <-acks
			if ack.err != nil {
				return ack.err
			}
			ends[ack.who] = max(ends[ack.who], ack.seq)
		}
		return nil
	}, nil
}
