package raftnode

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

// ErrConfigurationChanged means that a decision was based on a Raft configuration that is not the latest one.
var ErrConfigurationChanged = errors.New("the Raft configuration has changed meanwhile")

// ConfigurationIndex returns the log index of the latest Raft configuration, which must consist of servers. With this
// index, Raft refuses a change if another one came first. hashicorp/raft's GetConfiguration always reports the index 0,
// which turns that check off.
func (n *Node) ConfigurationIndex(servers []raft.Server) (uint64, error) {
	latest, index, err := storedConfiguration(n.trans.idle, n.cfg.DB.Snapshots)
	if err != nil {
		return 0, fmt.Errorf("find the index of the Raft configuration: %w", err)
	}
	if !slices.Equal(latest.Servers, servers) {
		return 0, ErrConfigurationChanged
	}
	return index, nil
}

// storedConfiguration finds the latest configuration as Raft does at its start: in the entries after the newest
// snapshot, or else in that snapshot. It may read all these entries, so call it only before a change.
func storedConfiguration(log raft.LogStore, snapshots raft.SnapshotStore) (raft.Configuration, uint64, error) {
	list, err := snapshots.List()
	if err != nil {
		return raft.Configuration{}, 0, err
	}
	newest := &raft.SnapshotMeta{}
	if len(list) > 0 {
		newest = list[0]
	}
	last, err := log.LastIndex()
	if err != nil {
		return raft.Configuration{}, 0, err
	}
	for index := last; index > newest.Index; index-- {
		var entry raft.Log
		if err := log.GetLog(index, &entry); err != nil {
			return raft.Configuration{}, 0, fmt.Errorf("log entry %d: %w", index, err)
		}
		if entry.Type == raft.LogConfiguration {
			return raft.DecodeConfiguration(entry.Data), index, nil
		}
	}
	return newest.Configuration, newest.ConfigurationIndex, nil
}
