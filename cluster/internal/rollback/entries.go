package rollback

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/vfs"
)

// maxUndecided is the number of files that are kept with entries that were not known to be committed. Every Raft leader
// that fails leaves a few such entries.
const maxUndecided = 8

// entry is one line of a file with Raft entries.
type entry struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	// Command names the command, or the type of an entry that has none.
	Command string `json:"command"`
	// Fields is the command for people, and Data as it was stored.
	Fields fsm.Command `json:"fields,omitempty"`
	Data   []byte      `json:"data"`
}

// KeepEntries copies the entries that Raft is about to replace by those of another leader. committed is the highest
// index that the node knows to be committed. The caller must not delete the entries after an error.
//
// That knowledge is up to ten seconds old after a restart. So the other entries are copied too, if the disk allows.
func (k *Keeper) KeepEntries(log raft.LogStore, first, last, committed uint64) error {
	prefix := undecidedPrefix
	if first <= committed {
		prefix = committedPrefix
		k.log.Error("the Raft group has lost committed entries that this node still has; setting them aside",
			"first", first, "last", last, "dir", k.dir)
	}
	err := k.writeEntries(prefix, log, first, last)
	if prefix == committedPrefix {
		return err
	}
	if err = errors.Join(err, k.dropUndecided()); err != nil {
		k.log.Warn("failed to keep a copy of replaced Raft entries", "error", err)
		return k.NoteEntries(log, first, last, nil)
	}
	return nil
}

func (k *Keeper) writeEntries(prefix string, log raft.LogStore, first, last uint64) error {
	return k.write(fmt.Sprintf("%s-%d-%d%s", prefix, first, last, entriesSuffix), func(emit func([]byte) error) error {
		return k.NoteEntries(log, first, last, func(l *raft.Log) error {
			line, err := json.Marshal(entryOf(l))
			return cmp.Or(err, emit(append(line, '\n')))
		})
	})
}

// NoteEntries remembers the floors in a part of Raft's log, and passes each entry to visit, unless that is nil.
func (k *Keeper) NoteEntries(log raft.LogStore, first, last uint64, visit func(*raft.Log) error) error {
	for index := first; index <= last; index++ {
		var l raft.Log
		if err := log.GetLog(index, &l); errors.Is(err, raft.ErrLogNotFound) {
			continue // a snapshot leaves a gap
		} else if err != nil {
			return err
		}
		if l.Type == raft.LogCommand {
			cmd, _ := fsm.Decode(l.Data) // other entries prove nothing
			k.noteCommand(cmd)
		}
		if visit != nil {
			if err := visit(&l); err != nil {
				return err
			}
		}
	}
	return nil
}

func entryOf(l *raft.Log) entry {
	e := entry{Index: l.Index, Term: l.Term, Command: l.Type.String(), Data: l.Data}
	if cmd, err := fsm.Decode(l.Data); l.Type == raft.LogCommand && err == nil {
		e.Command, e.Fields = fsm.OpOf(cmd).String(), cmd
	}
	return e
}

// dropUndecided deletes all but the files with the highest indexes. It deletes none while there is evidence of a loss.
func (k *Keeper) dropUndecided() error {
	if len(k.List()) > 0 {
		return nil
	}
	names, err := k.fs.ReadDir(k.dir)
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, undecidedPrefix+"-") })
	firstIndex := func(name string) uint64 {
		digits, _, _ := strings.Cut(strings.TrimPrefix(name, undecidedPrefix+"-"), "-")
		index, _ := strconv.ParseUint(digits, 10, 64)
		return index
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(firstIndex(a), firstIndex(b)) })
	for _, name := range names[:max(len(names)-maxUndecided, 0)] {
		err = errors.Join(err, k.fs.Remove(filepath.Join(k.dir, name)))
	}
	return err
}

// readCommands passes the commands in a file with Raft entries to visit, and nil for every other entry.
func (k *Keeper) readCommands(name string, visit func(fsm.Command)) error {
	f, size, err := vfs.OpenSized(k.fs, filepath.Join(k.dir, name))
	if err != nil {
		return err
	}
	defer f.Close()
	for lines := json.NewDecoder(bufio.NewReader(io.NewSectionReader(f, 0, size))); ; {
		var e struct{ Data []byte }
		if err := lines.Decode(&e); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		cmd, _ := fsm.Decode(e.Data)
		visit(cmd)
	}
}
