package freeport

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

func reserve(t *testing.T, ports *Ports) int {
	t.Helper()
	port, err := ports.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	return port
}

func TestPorts_RefuseConnectionsBetweenListeners(t *testing.T) {
	var ports Ports
	defer ports.Release()
	addr := Addr(reserve(t, &ports))
	for range 2 {
		if _, err := net.Dial("tcp", addr); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("without a listener, got %v, want a refusal", err)
		}
		l, err := net.Listen("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(c.Close(), l.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

// Without reservations, about 70 of these listeners would get one of the ports.
func TestPorts_GoToNoOtherListener(t *testing.T) {
	var ports Ports
	defer ports.Release()
	reserved := map[int]bool{}
	for range 200 {
		reserved[reserve(t, &ports)] = true
	}
	for range 2500 {
		l, err := net.Listen("tcp", Addr(0))
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Close(); err != nil || reserved[l.Addr().(*net.TCPAddr).Port] {
			t.Fatalf("a listener got %s, which is reserved (%v)", l.Addr(), err)
		}
	}
}
