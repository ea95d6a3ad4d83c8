package raftdb

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

// If an entry is found to be damaged while Raft is running, the reading goroutine ends and the node stops without
// a panic. An entry that was changed on its way from the leader is refused.
func TestCheckedLog_NeverReturnsADamagedEntry(t *testing.T) {
	inner := raft.NewInmemStore()
	closed := make(chan struct{})
	var reported error
	log := &CheckedLog{LogStore: inner, Closed: closed, Damaged: func(err error) { reported = err; close(closed) }}
	if err := log.StoreLog(&raft.Log{Index: 1, Term: 1, Data: []byte("orders")}); err != nil {
		t.Fatal(err)
	}
	var good raft.Log
	if err := log.GetLog(1, &good); err != nil || string(good.Data) != "orders" {
		t.Fatalf("%q %v", good.Data, err)
	}
	for name, change := range map[string]func(*raft.Log){
		"data":  func(l *raft.Log) { l.Data = []byte("orderr") },
		"term":  func(l *raft.Log) { l.Term = 2 },
		"type":  func(l *raft.Log) { l.Type = raft.LogNoop },
		"index": func(l *raft.Log) { l.Index = 2 },
	} {
		bad := good
		change(&bad)
		if err := log.StoreLog(&bad); !errors.Is(err, errChecksum) {
			t.Errorf("an entry with a changed %s is stored: %v", name, err)
		}
	}
	rotten := good
	rotten.Data = []byte("orderr")
	if err := inner.StoreLog(&rotten); err != nil {
		t.Fatal(err)
	}
	ended := make(chan bool)
	go func() {
		returned := false
		defer func() { ended <- returned }()
		_ = log.GetLog(1, new(raft.Log))
		returned = true
	}()
	if <-ended || !errors.Is(reported, errChecksum) {
		t.Errorf("a damaged entry is read; reported: %v", reported)
	}
}
