package fsm

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/credential"
)

// someCredential returns a valid credential whose keys consist of the byte b.
func someCredential(m credential.Mechanism, b byte) credential.Credential {
	key := bytes.Repeat([]byte{b}, m.Hash()().Size())
	return credential.Credential{Mechanism: m, Iterations: 4096, Salt: []byte{b}, StoredKey: key, ServerKey: key}
}

func setCredential(name string, m credential.Mechanism, b byte) UserChange {
	return UserChange{Name: name, Set: []credential.Credential{someCredential(m, b)}}
}

func mayRead(topic string) acl.Entry {
	return acl.Entry{Type: acl.Topic, Pattern: acl.Literal, Name: topic, Principal: "User:alice", Host: "*",
		Operation: acl.Read, Permission: acl.Allow}
}

func randomAccessCommand(choose chooser) Command {
	name, m := fmt.Sprint(choose(3)), pick(choose, credential.Mechanisms)
	return pick(choose, []Command{
		&AlterUsers{Items: []UserChange{setCredential(name, m, 1)}},
		&AlterUsers{Items: []UserChange{{Name: name, Delete: []credential.Mechanism{m}}}},
		&AlterACLs{Remove: []acl.Entry{mayRead(name)}, Add: []acl.Entry{mayRead(fmt.Sprint(choose(3)))}},
		&SetACLMode{Mode: acl.Mode(choose(3))},
	})
}

func TestAlterUsers_AUserExistsWhileItHasACredential(t *testing.T) {
	w := newWorld(t)
	change := func(c UserChange, want ...credential.Credential) {
		t.Helper()
		w.ok(&AlterUsers{Items: []UserChange{c}})
		u, exists := w.s.Access().User("alice")
		if exists != (len(want) > 0) || exists && !reflect.DeepEqual(u.Credentials, want) {
			t.Fatalf("after %+v the user is %+v, want the credentials %v", c, u, want)
		}
	}
	const short, long = credential.SHA256, credential.SHA512
	change(setCredential("alice", long, 1), someCredential(long, 1))
	change(setCredential("alice", short, 2), someCredential(short, 2), someCredential(long, 1))
	replace := setCredential("alice", long, 3)
	replace.Delete = credential.Mechanisms
	change(replace, someCredential(long, 3))
	change(UserChange{Name: "alice", Delete: []credential.Mechanism{long}})
}

func TestAlterUsers_Preconditions(t *testing.T) {
	s := newWorld(t).s
	create, createAgain := setCredential("alice", credential.SHA256, 1), setCredential("alice", credential.SHA256, 2)
	password := setCredential("alice", credential.SHA256, 3)
	create.MustBeNew, createAgain.MustBeNew, password.MustExist = true, true, true
	for i, step := range []struct {
		change  UserChange
		refused bool
	}{{password, true}, {create, false}, {create, false}, {createAgain, true}, {password, false}} {
		next, outs := s.Apply(s.Index()+1, &AlterUsers{Items: []UserChange{step.change}})
		if err := outs[0].Items[0].Err(); (err != nil) != step.refused {
			t.Errorf("step %d: got %v, want a refusal: %t", i, err, step.refused)
		}
		s = next
	}
}

func TestAccess_RefusesMalformedCommands(t *testing.T) {
	cut, twice := setCredential("a", credential.SHA256, 1), setCredential("a", credential.SHA256, 1)
	otherType := mayRead("t")
	otherType.Principal = "user:alice"
	cut.Set[0].StoredKey = nil
	twice.Set = append(twice.Set, twice.Set...)
	for name, cmd := range map[string]Command{
		"the user that matches everyone": &AlterUsers{Items: []UserChange{setCredential("*", credential.SHA256, 1)}},
		"the anonymous user":             &AlterUsers{Items: []UserChange{setCredential("ANONYMOUS", credential.SHA256, 1)}},
		"a credential without a key":     &AlterUsers{Items: []UserChange{cut}},
		"a mechanism twice":              &AlterUsers{Items: []UserChange{twice}},
		"an unknown mechanism":           &AlterUsers{Items: []UserChange{{Name: "a", Delete: []credential.Mechanism{3}}}},
		"an ACL without a name":          &AlterACLs{Add: []acl.Entry{mayRead("")}},
		"a principal that no client has": &AlterACLs{Add: []acl.Entry{otherType}},
		"an unknown mode":                &SetACLMode{Mode: 3},
	} {
		if Check(cmd) == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

// I13: the limits hold, and a refused command changes nothing.
func TestAccess_Limits(t *testing.T) {
	s := newWorld(t).s
	apply := func(cmd Command) error {
		next, outs := s.Apply(s.Index()+1, cmd)
		if s = next; len(outs[0].Items) > 0 {
			return outs[0].Items[len(outs[0].Items)-1].Err()
		}
		return outs[0].Err()
	}
	var users []UserChange
	for i := range MaxUsers + 1 {
		users = append(users, setCredential(fmt.Sprint(i), credential.SHA256, 1))
	}
	if err := apply(&AlterUsers{Items: users}); err == nil || s.access.users.Len() != MaxUsers {
		t.Errorf("%d users exist, and the last item returned %v", s.access.users.Len(), err)
	}
	var entries []acl.Entry
	for i := range MaxACLs {
		entries = append(entries, mayRead(fmt.Sprint(i)))
	}
	for part := range slices.Chunk(entries, MaxItems) {
		if err := apply(&AlterACLs{Add: part}); err != nil {
			t.Fatal(err)
		}
	}
	full := s.Access()
	if err := apply(&AlterACLs{Remove: entries[:1], Add: []acl.Entry{mayRead("a"), mayRead("b")}}); err == nil ||
		s.Access() != full {
		t.Errorf("one ACL too many: got %v, and the ACLs are unchanged: %t", err, s.Access() == full)
	}
}

// Readers cache their decisions by this pointer.
func TestAccess_IsReplacedOnlyByItsOwnCommands(t *testing.T) {
	w := newWorld(t)
	before := w.s.Access()
	if w.ok(&SetHeal{Paused: true}); w.s.Access() != before {
		t.Error("another command has replaced it")
	}
	w.ok(&AlterACLs{Add: []acl.Entry{mayRead("t")}})
	if w.s.Access() == before || before.ACLs().Len() != 0 {
		t.Error("AlterACLs has changed a published state")
	}
}

// Later builds must be able to read the snapshots of running clusters.
func TestState_GoldenAccess(t *testing.T) {
	w := newWorld(t)
	w.ok(&AlterUsers{Items: []UserChange{setCredential("alice", credential.SHA256, 1)}})
	w.ok(&AlterACLs{Add: []acl.Entry{mayRead("t")}})
	w.ok(&SetACLMode{Mode: acl.Enforce})
	saved := save(t, w.s)
	compareGolden(t, "testdata/snapshot_access.golden", []byte(hex.EncodeToString(saved)+"\n"))
	back := mustLoad(t, saved)
	a := back.Access()
	if _, ok := a.User("alice"); !ok || !a.ACLs().Has(mayRead("t")) || a.Mode() != acl.Enforce {
		t.Errorf("user exists: %t; %d ACLs; mode %s", ok, a.ACLs().Len(), a.Mode())
	}
}
