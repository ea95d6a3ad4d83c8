package jq

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"
)

// The runtime grows its heap in two steps: it reserves addresses, and then maps memory over them. The first must fail,
// because the kernel applies no limit to the second.
func TestLimitMemory_RefusesALargeReservation(t *testing.T) {
	const inChild = "VTOP_TEST_LIMITED"
	if os.Getenv(inChild) == "" { // the limit would hit the other tests
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), inChild+"=1", "GOMAXPROCS=2", "MALLOC_ARENA_MAX=1")
		if out, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
	if err := limitMemory(); err != nil {
		t.Fatal(err)
	}
	reserve := func(size int) error {
		_, err := syscall.Mmap(-1, 0, size, syscall.PROT_NONE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
		return err
	}
	if err := reserve(3 * maxMemory); !errors.Is(err, syscall.ENOMEM) {
		t.Errorf("three times the limit: got %v, want ENOMEM", err)
	}
	if err := reserve(maxMemory); err != nil {
		t.Errorf("the limit itself: %v", err)
	}
}
