package auth

import (
	"context"
	"crypto/hmac"
	"crypto/subtle"
	"encoding/base64"
	"strings"

	"github.com/xdg-go/scram"

	"github.com/vtop-log/vtop/credential"
)

// scramLogin is a SCRAM exchange (RFC 5802). The library's errors quote the client's messages, so they are dropped.
type scramLogin struct {
	*Exchange
	talk                     *scram.ServerConversation
	verifier                 credential.Credential
	clientFirst, serverFirst string
}

// scramFirst returns the step that handles the client's first message.
func (e *Exchange) scramFirst(m credential.Mechanism) step {
	return func(_ context.Context, message string) (string, *Identity, error) {
		state, err := e.metadata()
		if err != nil {
			return "", nil, err
		}
		s := &scramLogin{Exchange: e, clientFirst: message}
		server, err := m.Hash().NewServer(func(name string) (scram.StoredCredentials, error) {
			c := credentialOrDecoy(state, name, m)
			s.verifier = c
			return scram.StoredCredentials{KeyFactors: scram.KeyFactors{Salt: string(c.Salt), Iters: int(c.Iterations)},
				StoredKey: c.StoredKey, ServerKey: c.ServerKey}, nil
		})
		if err != nil {
			return "", nil, err
		}
		s.talk = server.NewConversation()
		if s.serverFirst, err = s.talk.Step(message); err != nil {
			return "", nil, failure("", "malformed first SCRAM message, or it asks for channel binding")
		}
		if id := s.talk.AuthzID(); id != "" && id != s.talk.Username() {
			return "", nil, failure(s.talk.Username(), wrongAuthzID)
		}
		e.next = s.final
		return s.serverFirst, nil, nil
	}
}

// final handles the client's proof.
func (s *scramLogin) final(ctx context.Context, message string) (reply string, id *Identity, err error) {
	name := s.talk.Username()
	message, ownReply := s.withSingleNonce(message)
	err = s.throttle.guessProof(ctx, s.from, name, func() (err error) {
		if reply, err = s.talk.Step(message); err != nil || !s.talk.Valid() {
			return failure(name, wrongPassword)
		}
		id, err = s.userIdentity(name, s.verifier)
		return err
	})
	if ownReply != "" {
		reply = ownReply
	}
	return reply, id, err
}

// withSingleNonce supports librdkafka before 2.6.1, whose final message has the client's nonce twice. Kafka accepts
// that, but the SCRAM library does not. For exactly this form, withSingleNonce returns the equivalent standard message,
// which the library then verifies, and the reply that the client expects on success. It returns any other message
// unchanged, with an empty reply.
//
// A proof is the client's key XOR a signature of the messages. The function removes the signature of the sent message
// and applies that of the standard message. The client's key stays the same, so a wrong password still fails. Both
// signatures cover the server's nonce, so a replay fails too.
func (s *scramLogin) withSingleNonce(message string) (standard, reply string) {
	first := strings.Split(s.clientFirst, ",") // the library has checked the form: flag, authzid, n=NAME, r=NONCE
	nonce, _, _ := strings.Cut(s.serverFirst, ",")
	fields := strings.SplitN(message, ",", 4) // c=BINDING, r=NONCE, p=PROOF
	if len(fields) != 3 || fields[1] != first[3]+strings.TrimPrefix(nonce, "r=") {
		return message, ""
	}
	encoded, ok := strings.CutPrefix(fields[2], "p=")
	proof, err := base64.StdEncoding.DecodeString(encoded)
	if !ok || err != nil || len(proof) != len(s.verifier.StoredKey) {
		return message, ""
	}
	sign := func(key []byte, final string) []byte {
		mac := hmac.New(s.verifier.Mechanism.Hash(), key)
		mac.Write([]byte(strings.Join(first[2:], ",") + "," + s.serverFirst + "," + final))
		return mac.Sum(nil)
	}
	sent, single := fields[0]+","+fields[1], fields[0]+","+nonce
	subtle.XORBytes(proof, proof, sign(s.verifier.StoredKey, sent))
	subtle.XORBytes(proof, proof, sign(s.verifier.StoredKey, single))
	encode := base64.StdEncoding.EncodeToString
	return single + ",p=" + encode(proof), "v=" + encode(sign(s.verifier.ServerKey, sent))
}
