package gossip

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/storage/vfs"
)

// The keys of a rotation survive a restart with the old --gossip-key or without one, at each step, and repeated steps
// change nothing. A different --gossip-key takes precedence.
func TestGossipKeys_Rotation(t *testing.T) {
	fsys := vfs.NewCrashFS(1)
	if err := fsys.MkdirAll("/m"); err != nil {
		t.Fatal(err)
	}
	key := func(n byte) []byte { return bytes.Repeat([]byte{n}, 16) }
	if err := (&Keys{}).Change(KeyAdd, key(2)); !errors.Is(err, ErrKey) {
		t.Errorf("a key for gossip that is not encrypted: %v", err)
	}
	open := func(configured []byte) *Keys {
		t.Helper()
		k, err := OpenKeys(fsys, "/m", configured, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	holds := func(k *Keys, want ...byte) {
		t.Helper()
		var got []byte
		for _, key := range k.ring.GetKeys() {
			got = append(got, key[0])
		}
		if !bytes.Equal(got, want) {
			t.Errorf("keys %v, want %v", got, want)
		}
	}
	k := open(key(1))
	if err := k.Change(KeyUse, key(2)); !errors.Is(err, ErrKey) {
		t.Errorf("a key is used that was not added: %v", err)
	}
	if err := k.Change(KeyAdd, []byte("short")); !errors.Is(err, ErrKey) {
		t.Errorf("a short key: %v", err)
	}
	for _, s := range []struct {
		step KeyStep
		want []byte
	}{{KeyAdd, []byte{1, 2}}, {KeyUse, []byte{2, 1}}, {KeyRetire, []byte{2}}} {
		for try := range 2 {
			if err := k.Change(s.step, key(2)); err != nil {
				t.Fatalf("%s, try %d: %v", s.step, try+1, err)
			}
			holds(k, s.want...)
			k = open(nil) // the configuration has no key any more
			holds(k, s.want...)
			if err := k.Change(s.step, key(2)); err != nil {
				t.Fatalf("%s, repeated without --gossip-key: %v", s.step, err)
			}
			k = open(key(1))
			holds(k, s.want...)
		}
	}
	holds(open(key(2)), 2) // the configuration follows
	holds(open(key(3)), 3) // the operator gives another key with a restart
	for n := byte(10); n < 10+maxKeys-1; n++ {
		if err := k.Change(KeyAdd, key(n)); err != nil {
			t.Fatal(fmt.Errorf("key %d: %w", n, err))
		}
	}
	if err := k.Change(KeyAdd, key(99)); !errors.Is(err, ErrKey) {
		t.Errorf("more than %d keys: %v", maxKeys, err)
	}
}
