package gossip

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/memberlist"
)

// memberlist's message types that vtop's nodes send. It does not export them.
const (
	msgPing         = 0
	msgIndirectPing = 1
	msgAck          = 2
	msgSuspect      = 3
	msgAlive        = 4
	msgDead         = 5
	msgPushPull     = 6
	msgCompound     = 7
	msgUser         = 8
	msgEncrypted    = 10
	msgNack         = 11
	msgChecksum     = 12
	msgError        = 13
)

const (
	// encryptionVersion is the first byte of encrypted data. It is not authenticated, and if it is changed to 0,
	// memberlist removes padding that does not exist.
	encryptionVersion = 1
	// memberVersions is the length of a member's list of protocol versions.
	memberVersions = 6
	// maxStreamBytes limits the message of a connection.
	maxStreamBytes = 4 << 20
	// maxListed limits the members in a push/pull, which also lists dead ones.
	maxListed = 8 * maxMembers
)

var (
	errCutShort = errors.New("the message is cut short")
	errOtherKey = errors.New("the sender's encryption differs from this node's: give all nodes the same --gossip-key")
)

// These types have memberlist's fields.
type (
	userHeader     struct{ UserMsgLen int }
	pushPullHeader struct {
		Nodes, UserStateLen int
		Join                bool
	}
	listedMember struct {
		Name        string
		Addr        []byte
		Port        uint16
		Meta        []byte
		Incarnation uint32
		State       memberlist.NodeStateType
		Vsn         []uint8
	}
)

// admission decides which messages memberlist may read: only those that the nodes of data format 2 send. They never
// compress. Its methods take what follows the label.
type admission struct {
	label string
	keys  *memberlist.Keyring // nil: not encrypted
}

// checkPacket returns nil if a UDP packet is admitted.
func (a admission) checkPacket(packet []byte) (err error) {
	if a.keys != nil {
		if packet, err = a.decrypt(packet, []byte(a.label)); err != nil {
			return err
		}
	}
	const checksumBytes = 1 + 4
	if len(packet) >= checksumBytes && packet[0] == msgChecksum {
		packet = packet[checksumBytes:]
	}
	if len(packet) > 0 && packet[0] == msgCompound {
		return checkCompound(packet[1:])
	}
	return checkPart(packet)
}

// checkCompound checks several messages in one packet: a count, two bytes of length for each, and the messages.
func checkCompound(b []byte) error {
	if len(b) == 0 || len(b) < 1+2*int(b[0]) {
		return errCutShort
	}
	count := int(b[0])
	lengths, parts := b[1:], b[1+2*count:]
	for i := range count {
		n := int(binary.BigEndian.Uint16(lengths[2*i:]))
		if n > len(parts) {
			return errCutShort
		}
		if err := checkPart(parts[:n]); err != nil {
			return err
		}
		parts = parts[n:]
	}
	return nil
}

// checkPart checks one message of a packet.
func checkPart(part []byte) error {
	if len(part) == 0 {
		return errCutShort
	}
	switch part[0] {
	case msgPing, msgIndirectPing, msgAck, msgNack, msgSuspect, msgAlive, msgDead:
		_, err := readStruct(bytes.NewReader(part[1:]))
		return err
	}
	return fmt.Errorf("no vtop node sends a packet of type %d", part[0])
}

// checkStream reads exactly one message of a TCP connection, and returns nil if it is admitted. It returns io.EOF if
// the connection ends before the message begins.
func (a admission) checkStream(r io.Reader) error {
	if a.keys == nil {
		return checkPlainStream(r)
	}
	header := make([]byte, 1+4) // the type and the length
	if _, err := io.ReadFull(r, header); err != nil {
		return err
	}
	if header[0] != msgEncrypted {
		return errOtherKey
	}
	size := binary.BigEndian.Uint32(header[1:])
	if size > maxStreamBytes {
		return fmt.Errorf("an encrypted message has %d bytes, want at most %d", size, maxStreamBytes)
	}
	var sealed bytes.Buffer // grows with the bytes that arrive, not with the length that the sender claims
	if _, err := io.CopyN(&sealed, r, int64(size)); err != nil {
		return fmt.Errorf("read an encrypted message of %d bytes: %w", size, err)
	}
	plain, err := a.decrypt(sealed.Bytes(), append(header, a.label...))
	if err != nil {
		return err
	}
	return checkPlainStream(bytes.NewReader(plain))
}

func checkPlainStream(r io.Reader) error {
	var kind [1]byte
	if _, err := io.ReadFull(r, kind[:]); err != nil {
		return err
	}
	switch kind[0] {
	case msgPing, msgAck, msgError:
		_, err := readStruct(r)
		return err
	case msgUser:
		return checkUserMessage(r)
	case msgPushPull:
		return checkPushPull(r)
	case msgEncrypted:
		return errOtherKey
	}
	return fmt.Errorf("no vtop node sends a message of type %d", kind[0])
}

// checkUserMessage admits the one byte with which memberList.ping checks a port.
func checkUserMessage(r io.Reader) error {
	header, err := decodeStruct[userHeader](r)
	if err != nil {
		return err
	}
	if header.UserMsgLen != 1 {
		return fmt.Errorf("a user message has %d bytes, want 1", header.UserMsgLen)
	}
	_, err = io.CopyN(io.Discard, r, 1)
	return err
}

func checkPushPull(r io.Reader) error {
	header, err := decodeStruct[pushPullHeader](r)
	if err != nil {
		return err
	}
	if header.Nodes < 0 || header.Nodes > maxListed || header.UserStateLen != 0 {
		return fmt.Errorf("a push/pull has %d members and %d bytes of user state, want at most %d and 0",
			header.Nodes, header.UserStateLen, maxListed)
	}
	for range header.Nodes {
		member, err := decodeStruct[listedMember](r)
		if err != nil {
			return err
		}
		if len(member.Vsn) != memberVersions {
			return fmt.Errorf("a member has %d protocol versions, want %d", len(member.Vsn), memberVersions)
		}
	}
	return nil
}

// decrypt opens a version byte, a nonce and an AES-GCM ciphertext with any of the keys.
func (a admission) decrypt(sealed, authenticated []byte) ([]byte, error) {
	if len(sealed) == 0 || sealed[0] != encryptionVersion {
		return nil, errOtherKey
	}
	for _, key := range a.keys.GetKeys() {
		gcm, err := newGCM(key)
		if err != nil {
			return nil, err
		}
		if plain, err := gcm.Open(nil, nil, sealed[1:], authenticated); err == nil {
			return plain, nil
		}
	}
	return nil, errOtherKey
}

func newGCM(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
