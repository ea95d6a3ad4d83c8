package selffault

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop/storage/vfs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// took runs in virtual time, so its result is exact.
func took(t *testing.T, call func() error) time.Duration {
	t.Helper()
	began := time.Now()
	must(t, call())
	return time.Since(began)
}

func TestDisk_DelaysEverySyncUntilTheFaultEnds(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		var disk Disk
		fs, name := disk.FS(vfs.OS()), filepath.Join(dir, "file")
		syncs := []func() error{func() error { return fs.SyncDir(dir) }}
		for _, open := range []func(string) (vfs.File, error){fs.CreateNew, fs.Create, fs.Open, fs.OpenRW} {
			f, err := open(name)
			must(t, err)
			defer f.Close()
			if same, err := fs.SameFile(name, f); !same {
				t.Errorf("an open file is not the one with its name: %v", err)
			}
			syncs = append(syncs, f.Sync, f.SyncData)
		}
		expect := func(want time.Duration) {
			t.Helper()
			for i, sync := range syncs {
				if got := took(t, sync); got != want {
					t.Errorf("sync %d took %s, want %s", i, got, want)
				}
			}
		}
		expect(0)
		disk.Slow(time.Second, time.Duration(len(syncs))*time.Second)
		expect(time.Second)
		expect(0)
	})
}

// pipe returns a connection of n, and its other end.
func pipe(t *testing.T, n *Network) (own, peer net.Conn) {
	own, peer = net.Pipe()
	own = newConn(own, n)
	t.Cleanup(func() { _, _ = own.Close(), peer.Close() })
	return own, peer
}

// Bytes and the end of a connection arrive when the cut ends, in both directions, although the reader already waits.
func TestNetwork_DeliversOnlyAfterTheCut(t *testing.T) {
	for _, text := range []string{"hello", ""} {
		for _, inbound := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				var n Network
				from, to := pipe(t, &n)
				if inbound {
					from, to = to, from
				}
				go func() {
					time.Sleep(time.Second)
					n.Cut(time.Minute)
					if text != "" {
						_, _ = io.WriteString(from, text)
					}
					_ = from.Close()
				}()
				began, got := time.Now(), make([]byte, 16)
				size, err := to.Read(got)
				if waited := time.Since(began); string(got[:size]) != text || waited != 61*time.Second ||
					errors.Is(err, io.EOF) != (text == "") {
					t.Errorf("inbound %t: got %q and %v after %s, want %q after 61s", inbound, got[:size], err, waited, text)
				}
			})
		}
	}
}

func TestNetwork_DeadlinesExpireAndLoseNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n Network
		own, peer := pipe(t, &n)
		go func() {
			time.Sleep(time.Second)
			n.Cut(time.Minute)
			_, _ = io.WriteString(peer, "hello")
			time.Sleep(time.Second)
			_ = own.SetDeadline(time.Now().Add(time.Second))
		}()
		began, got := time.Now(), make([]byte, 5)
		_, readErr := own.Read(got)
		_, writeErr := own.Write(got)
		if !errors.Is(readErr, os.ErrDeadlineExceeded) || !errors.Is(writeErr, os.ErrDeadlineExceeded) ||
			time.Since(began) != 3*time.Second {
			t.Errorf("got %v and %v after %s, want timeouts after 3s", readErr, writeErr, time.Since(began))
		}
		must(t, own.SetDeadline(time.Time{}))
		clear(got)
		if _, err := io.ReadFull(own, got); err != nil || string(got) != "hello" {
			t.Errorf("after the cut, got %q and %v", got, err)
		}
	})
}

func TestNetwork_CloseEndsWaitingCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n Network
		defer n.Reconnect()
		own, _ := pipe(t, &n)
		time.AfterFunc(time.Second, func() { n.Cut(time.Minute) })
		time.AfterFunc(2*time.Second, func() { _ = own.Close() })
		began := time.Now()
		if _, err := own.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) || time.Since(began) != 2*time.Second {
			t.Errorf("got %v after %s, want a closed connection after 2s", err, time.Since(began))
		}
	})
}

type pipeDialer struct{}

func (pipeDialer) DialContext(context.Context, string, string) (net.Conn, error) {
	c, _ := net.Pipe()
	return c, nil
}

func TestNetwork_DialWaitsForTheEndOfTheCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n Network
		d := n.Dialer(pipeDialer{})
		n.Cut(time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := d.DialContext(ctx, "tcp", "peer"); !os.IsTimeout(err) {
			t.Errorf("got %v, want a timeout", err)
		}
		if got := took(t, func() error {
			_, err := d.DialContext(t.Context(), "tcp", "peer")
			return err
		}); got != 59*time.Second {
			t.Errorf("connected after %s, want 59s", got)
		}
	})
}
