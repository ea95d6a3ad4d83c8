package archive

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/input"
)

// KeyRemedy is the next step for a cluster whose backups lack the passwords of its users.
const KeyRemedy = "give every node the same --backup-key-file (openssl rand -base64 32 creates a key), or give " +
	"up the passwords with --backup-without-passwords"

// Key is the cipher for users' credentials.
type Key struct {
	cipher.AEAD
	// ID tells keys apart, and does not reveal them.
	ID string
}

// ReadKey reads a file that has 32 bytes in base64.
func ReadKey(path string) (Key, error) {
	text, err := input.ReadText(path)
	if err != nil {
		return Key{}, err
	}
	key, err := base64.StdEncoding.DecodeString(input.Clean(string(text)))
	if err != nil || len(key) != 32 {
		return Key{}, fmt.Errorf("%s: want 32 bytes in base64: create it with 'openssl rand -base64 32'", path)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return Key{}, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	id := sha256.Sum256(append([]byte("vtop backup key id "), key...))
	return Key{aead, hex.EncodeToString(id[:8])}, err
}

// SealUsers adds the credentials of users to the point, encrypted.
func (p *Point) SealUsers(key cipher.AEAD, users []*fsm.User) error {
	plain, err := Marshal(&users)
	p.Credentials = key.Seal(nil, nil, plain, p.Cluster[:])
	return err
}

// OpenUsers returns what SealUsers has added.
func (p *Point) OpenUsers(key cipher.AEAD) ([]fsm.User, error) {
	plain, err := key.Open(nil, nil, p.Credentials, p.Cluster[:])
	if err != nil {
		return nil, errors.New("the passwords in the point were encrypted with another key than that of --backup-key-file")
	}
	users, err := Unmarshal[[]fsm.User](plain)
	return *users, err
}
