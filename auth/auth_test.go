package auth

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/credential"
	"github.com/vtop-log/vtop/fsm"
)

var someAddress = netip.MustParseAddr("192.0.2.1")

// withAnn returns metadata with the user ann, whose password is "right".
func withAnn(t testing.TB) func() (*fsm.State, error) {
	c, err := credential.New(credential.SHA256, "right")
	if err != nil {
		t.Fatal(err)
	}
	machine := fsm.New(fsm.Options{})
	for _, out := range machine.ApplyCommands(1, &fsm.BootstrapCluster{ID: vtop.UUID{1}, Level: fsm.LevelFirst},
		&fsm.AlterUsers{Items: []fsm.UserChange{{Name: "ann", Set: []credential.Credential{c}}}}) {
		if err := out.Err(); err != nil {
			t.Fatal(err)
		}
	}
	return func() (*fsm.State, error) { return machine.State(), nil }
}

func isFailure(err error) bool {
	_, failed := errors.AsType[*Failure](err)
	return failed
}

// scramAttempt runs SCRAM-SHA-256 as a client whose final nonce has prefix in front. It returns the server's first
// message, and the error of the login.
func scramAttempt(t *testing.T, a *Authenticator, name, password, prefix string) (string, error) {
	e, first := a.Begin(ScramSHA256, someAddress), "n="+name+",r=mine"
	challenge, _, err := e.Step(t.Context(), []byte("n,,"+first))
	if err != nil {
		t.Fatal(err)
	}
	fields := strings.Split(string(challenge), ",")
	salt, _ := base64.StdEncoding.DecodeString(fields[1][2:])
	salted, _ := pbkdf2.Key(sha256.New, password, salt, credential.MinIterations, sha256.Size)
	sign := func(key []byte, text string) []byte {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		return mac.Sum(nil)
	}
	final, proof := "c=biws,r="+prefix+fields[0][2:], sign(salted, "Client Key")
	all, storedKey := first+","+string(challenge)+","+final, sha256.Sum256(proof)
	subtle.XORBytes(proof, proof, sign(storedKey[:], all))
	reply, _, err := e.Step(t.Context(), []byte(final+",p="+base64.StdEncoding.EncodeToString(proof)))
	if want := "v=" + base64.StdEncoding.EncodeToString(sign(sign(salted, "Server Key"), all)); err == nil &&
		string(reply) != want {
		t.Errorf("the server's proof is %q, want %q", reply, want)
	}
	return string(challenge), err
}

func TestSCRAM_AcceptsOnlyTheRightPasswordAndNonce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := New(withAnn(t), nil)
		for _, password := range []string{"right", "wrong"} {
			for prefix, valid := range map[string]bool{"": true, "mine": true, "other": false, "minemine": false} {
				_, err := scramAttempt(t, a, "ann", password, prefix)
				if want := valid && password == "right"; (err == nil) != want || !want && !isFailure(err) {
					t.Errorf("the %s password with %q before the nonce: got %v", password, prefix, err)
				}
			}
		}
	})
}

func TestLogin_UnknownUserLooksLikeAWrongPassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		metadata := withAnn(t)
		observe := func(name string) (salt, rest string) {
			a, began := New(metadata, nil), time.Now() // as on another node
			challenge, scramErr := scramAttempt(t, a, name, "wrong", "")
			_, _, plainErr := a.Begin(Plain, someAddress).Step(t.Context(), []byte("\x00"+name+"\x00wrong"))
			fields := strings.Split(challenge, ",")
			return fields[1], fmt.Sprint(len(challenge), fields[2], scramErr, plainErr, time.Since(began))
		}
		_, ann := observe("ann")
		salt, eve := observe("eve")
		again, _ := observe("eve")
		other, _ := observe("joe")
		if ann != eve || salt != again || salt == other {
			t.Errorf("ann shows %q and eve %q; the salts of eve are %s and %s, and of joe %s", ann, eve, salt, again, other)
		}
	})
}

func TestPlain_Messages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := New(withAnn(t), nil)
		for message, want := range map[string]bool{"\x00ann\x00right": true, "ann\x00ann\x00right": true,
			"root\x00ann\x00right": false, "\x00ann\x00": false, "\x00ann\x00right\x00": false, "": false} {
			if _, id, err := a.Begin(Plain, someAddress).Step(t.Context(), []byte(message)); (id != nil) != want {
				t.Errorf("%q: got %v, %v", message, id, err)
			}
		}
	})
}

func TestThrottle_ParallelGuessesAreNoFaster(t *testing.T) {
	for what, guesser := range map[string]func(i int) (string, string){
		"one name":         func(int) (string, string) { return "192.0.2.1", "eve" },
		"many names":       func(i int) (string, string) { return "192.0.2.1", fmt.Sprint(i) },
		"one IPv6 network": func(i int) (string, string) { return fmt.Sprintf("2001:db8::%x", i), "eve" },
	} {
		synctest.Test(t, func(t *testing.T) {
			var limit throttle
			var checked atomic.Int64
			var wg sync.WaitGroup
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			immediate := func(from netip.Addr, name string) bool {
				began := time.Now()
				return limit.guessProof(ctx, from, name, func() error { return nil }) == nil && time.Since(began) == 0
			}
			known := immediate(someAddress, "ann")
			for i := range 1000 {
				from, name := guesser(i)
				wg.Go(func() {
					limit.guessPassword(ctx, netip.MustParseAddr(from), name, func() uint64 { return uint64(2 * i) },
						func() error { checked.Add(1); return &Failure{} })
				})
			}
			synctest.Wait()
			if !known || !immediate(someAddress, "ann") || !immediate(netip.MustParseAddr("192.0.2.2"), "eve") {
				t.Errorf("%s: a login that has not failed was delayed", what)
			}
			wg.Wait()
			if n := checked.Load(); n < 100 || n > 110 {
				t.Errorf("%s: %d guesses were checked in 10 seconds, want 100 to 110", what, n)
			}
		})
	}
}

// 300 clients at one address keep trying an old password.
func TestThrottle_RightPasswordPassesStaleClients(t *testing.T) {
	for _, m := range []Mechanism{Plain, ScramSHA256} {
		synctest.Test(t, func(t *testing.T) {
			a := New(withAnn(t), nil)
			ctx, cancel := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			defer wg.Wait()
			defer cancel()
			try := func(password string) error {
				if m == Plain {
					_, _, err := a.Begin(m, someAddress).Step(ctx, []byte("\x00ann\x00"+password))
					return err
				}
				e := a.Begin(m, someAddress)
				reply, _, _ := e.Step(ctx, []byte("n,,n=ann,r=x"))
				nonce, _, _ := strings.Cut(string(reply), ",")
				_, _, err := e.Step(ctx, []byte("c=biws,"+nonce+",p="+strings.Repeat("A", 43)+"="))
				return err
			}
			for range 300 {
				wg.Go(func() {
					for ctx.Err() == nil {
						try("old")
					}
				})
			}
			time.Sleep(5 * time.Second) // in virtual time, like the wait below
			began := time.Now()
			if err := try("right"); m == Plain && err != nil || time.Since(began) > 5*time.Second {
				t.Errorf("%s: checked after %s: %v", m, time.Since(began), err)
			}
		})
	}
}

func TestThrottle_RateOfProofs(t *testing.T) {
	for name, tc := range map[string]struct{ setting, guessers, names, want int }{
		"a few connections get the usual rate":   {0, 30, 1, 10},
		"so do many names":                       {0, 1000, 1000, 10},
		"a crowd gets at most ten times as much": {0, 1000, 1, 100},
		"the setting lowers both":                {1, 1000, 1, 10},
	} {
		synctest.Test(t, func(t *testing.T) {
			limit := throttle{rate: tc.setting}
			var checked atomic.Int64
			var wg sync.WaitGroup
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Second)
			defer cancel()
			for i := range tc.guessers {
				wg.Go(func() {
					for ctx.Err() == nil {
						limit.guessProof(ctx, someAddress, fmt.Sprint(i%tc.names), func() error { checked.Add(1); return &Failure{} })
					}
				})
			}
			if wg.Wait(); int(checked.Load()/100) != tc.want {
				t.Errorf("%s: %d proofs in 100 seconds, want %d each second", name, checked.Load(), tc.want)
			}
		})
	}
}

// A password that was wrong is checked again after the user has got it.
func TestPlain_RepeatedPasswordIsCheckedAfterAChange(t *testing.T) {
	machine := fsm.New(fsm.Options{})
	current := func() (*fsm.State, error) { return machine.State(), nil }
	a := New(func() (*fsm.State, error) { return current() }, nil)
	for _, want := range []bool{false, true} {
		if _, id, err := a.Begin(Plain, someAddress).Step(t.Context(), []byte("\x00ann\x00right")); (id != nil) != want {
			t.Fatalf("the user exists: %t; got %v", want, err)
		}
		current = withAnn(t)
	}
}

func TestThrottle_MemoryIsBounded(t *testing.T) {
	var limit throttle
	for i := range 2 * maxLines {
		limit.guessProof(t.Context(), netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), "eve",
			func() error { return &Failure{} })
	}
	if len(limit.lines) > maxLines {
		t.Errorf("%d lines, want at most %d", len(limit.lines), maxLines)
	}
}

// FuzzExchange sends two arbitrary messages. "NONCE" in the second one stands for the server's nonce.
func FuzzExchange(f *testing.F) {
	metadata, proof := withAnn(f), base64.StdEncoding.EncodeToString(make([]byte, sha256.Size))
	tokens, _ := fromFile(f, newKey(f, "a"))
	f.Add(uint8(0), "n,,n=ann,r=x", "c=biws,r=NONCE,p="+proof)
	f.Add(uint8(0), "n,a=ann,n=ann,r=x,e=1", "c=biws,r=xNONCE,p="+proof)
	f.Add(uint8(1), "p=tls-unique,,n=a=2C,r=", "c=,r=,p=")
	f.Add(uint8(2), "\x00ann\x00x", "")
	f.Add(uint8(3), "n,a=ann,\x01auth=Bearer "+newKey(f, "a").sign(f, validClaims())+"\x01\x01", "\x01")
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	f.Fuzz(func(t *testing.T, mechanism uint8, first, second string) {
		a := New(metadata, tokens)
		// With a context that has ended, a step skips its delays, and randomly also its check.
		e := a.Begin(Mechanisms[int(mechanism)%len(Mechanisms)], someAddress)
		reply, id, _ := e.Step(ended, []byte(first))
		nonce, _, _ := strings.Cut(strings.TrimPrefix(string(reply), "r="), ",")
		_, later, _ := e.Step(ended, []byte(strings.ReplaceAll(second, "NONCE", nonce)))
		if later != nil || id != nil && !strings.Contains(first, "\x00ann\x00right") {
			t.Fatal("logged in without the password")
		}
	})
}
