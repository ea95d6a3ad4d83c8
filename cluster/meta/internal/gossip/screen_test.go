package gossip

import (
	"bytes"
	"compress/lzw"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/memberlist"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/transporttest"
)

const msgCompressed = 9

var (
	testLabel = vtop.ClusterID{1}.String()
	testKey   = bytes.Repeat([]byte{7}, 32)
	// testPing ends with a byte that, as the length of padding, exceeds the message.
	testPing = message(msgPing, struct{ SeqNo uint32 }{0xffffffff})
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func pack[T any](value T) (out []byte) {
	codec.NewEncoderBytes(&out, &codec.MsgpackHandle{}).MustEncode(value)
	return out
}

func message[T any](kind byte, value T) []byte { return append([]byte{kind}, pack(value)...) }

func pushPull(count int, member listedMember) []byte {
	return append(message(msgPushPull, pushPullHeader{Nodes: count}), bytes.Repeat(pack(member), count)...)
}

// compressed returns a message that expands to the given number of MiB.
func compressed(mib int) []byte {
	var out bytes.Buffer
	w, zeros := lzw.NewWriter(&out, lzw.LSB, 8), make([]byte, 1<<20)
	for range mib {
		must(w.Write(zeros))
	}
	must(0, w.Close())
	return message(msgCompressed, struct{ Buf []byte }{out.Bytes()})
}

func compound(parts ...[]byte) []byte {
	out := []byte{msgCompound, byte(len(parts))}
	for _, part := range parts {
		out = binary.BigEndian.AppendUint16(out, uint16(len(part)))
	}
	return append(out, slices.Concat(parts...)...)
}

func checksummed(b []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{msgChecksum}, crc32.ChecksumIEEE(b)), b...)
}

func labelled(b []byte) []byte { return must(memberlist.AddLabelHeaderToPacket(b, testLabel)) }

// sender frames messages as memberlist does. Without a key, it leaves them as they are.
type sender struct {
	key     []byte
	version byte
}

var senders = map[string]sender{"no key": {}, "with the key": {testKey, encryptionVersion}}

func (s sender) packet(b []byte) []byte {
	if s.key == nil {
		return b
	}
	return must(newGCM(s.key)).Seal([]byte{s.version}, nil, b, []byte(testLabel))
}

func (s sender) stream(b []byte) []byte {
	if s.key == nil {
		return b
	}
	gcm := must(newGCM(s.key))
	header := binary.BigEndian.AppendUint32([]byte{msgEncrypted}, uint32(1+len(b)+gcm.Overhead()))
	return append(header, gcm.Seal([]byte{s.version}, nil, b, slices.Concat(header, []byte(testLabel)))...)
}

// receiver is the gossip of a node, with its log.
type receiver struct {
	*memberList
	addr string
	out  lockedBuffer
}

// startReceiver uses sockets if end is nil. The caller must close the result.
func startReceiver(t *testing.T, name vtop.NodeName, key []byte, end *gossipEnd) *receiver {
	r := &receiver{}
	cfg := listConfig{cluster: vtop.ClusterID{1}, self: NodeMeta{Name: name, Incarnation: 1},
		log: hclog.New(&hclog.LoggerOptions{Output: &r.out, Level: hclog.Info})}
	if end != nil {
		cfg.bind, cfg.transport = end.addr.String(), end
	} else {
		cfg.bind = transporttest.FreeAddr(t)
	}
	if key != nil {
		cfg.keys = must(memberlist.NewKeyring(nil, key))
	}
	r.addr, r.memberList = cfg.bind, must(startList(cfg))
	return r
}

// kill is close without the wait for others to learn of it.
func (r *receiver) kill() {
	_ = r.list.Shutdown() // it only logs errors
	r.lines.counts.Close()
}

// exchange writes b, and returns what it reads until the other side closes the connection. Errors are expected, because
// that side may close it early.
func exchange(conn net.Conn, b []byte) []byte {
	var writer sync.WaitGroup
	defer writer.Wait()
	defer conn.Close()
	writer.Go(func() { _, _ = conn.Write(b) })
	answer, _ := io.ReadAll(conn)
	return answer
}

// A route delivers a message to a receiver, and returns the receiver's complaint.
type route func(t *testing.T, from sender, to *receiver, b []byte) string

func asRequest(_ *testing.T, from sender, to *receiver, b []byte) string {
	exchange(must(net.Dial("tcp", to.addr)), labelled(from.stream(b)))
	return to.out.String()
}

func asReply(_ *testing.T, from sender, to *receiver, b []byte) string {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	var server sync.WaitGroup
	defer server.Wait()
	defer l.Close()
	server.Go(func() {
		if conn, err := l.Accept(); err == nil {
			exchange(conn, from.stream(b))
		}
	})
	_, err := to.list.Join([]string{l.Addr().String()})
	return fmt.Sprint(err)
}

func asPacket(t *testing.T, from sender, to *receiver, b []byte) string {
	conn := must(net.Dial("udp", to.addr))
	defer conn.Close()
	must(conn.Write(labelled(from.packet(b))))
	until(t, "a line in the log", func() bool { return to.out.String() != "" })
	return to.out.String()
}

func allocated() uint64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.TotalAlloc
}

// wantRefusal checks that a message is refused for a reason and with little memory, and that gossip works afterwards.
func wantRefusal(t *testing.T, send route, from sender, b []byte, reason string) {
	to := startReceiver(t, "a", from.key, nil)
	defer to.kill()
	before := allocated()
	complaint := send(t, from, to, b)
	if used := allocated() - before; used > 16<<20 {
		t.Errorf("a message of %d bytes allocated %d MiB, want at most 16", len(b), used>>20)
	}
	if !strings.Contains(complaint, reason) {
		t.Errorf("the node reported %q, want %q", complaint, reason)
	}
	other := startReceiver(t, "b", from.key, nil)
	defer other.kill()
	if _, err := other.list.Join([]string{to.addr}); err != nil {
		t.Errorf("join afterwards: %v", err)
	}
	until(t, "an answer to a ping", func() bool { udp, tcp := other.ping(to.addr); return udp == nil && tcp == nil })
}

// H10: each message comes as a request and as a reply, also from a sender that has the key.
func TestScreen_RefusesMalformedStreams(t *testing.T) {
	expanded := 400
	if testing.Short() {
		expanded = 32
	}
	for _, c := range []struct {
		name    string
		message []byte
		reason  string
	}{
		{"compressed, but empty", compressed(0), "type 9"},
		{"a user message with a huge length", message(msgUser, userHeader{1 << 62}), "user message has"},
		{"a short version list", pushPull(1, listedMember{Vsn: []byte{1}}), "1 protocol versions"},
		{"expands a thousand times", compressed(expanded), "type 9"},
		{"claims a million members", message(msgPushPull, pushPullHeader{Nodes: 1 << 20}), "1048576 members"},
		{"claims user state", message(msgPushPull, pushPullHeader{UserStateLen: 20 << 20}), "20971520 bytes"},
		{"a long name", pushPull(1, listedMember{Name: strings.Repeat("n", 1<<15)}), "at most 4096 bytes"},
	} {
		for name, from := range senders {
			t.Run(c.name+"/request/"+name, func(t *testing.T) { wantRefusal(t, asRequest, from, c.message, c.reason) })
			t.Run(c.name+"/reply/"+name, func(t *testing.T) { wantRefusal(t, asReply, from, c.message, c.reason) })
		}
	}
}

func TestScreen_RefusesMalformedPackets(t *testing.T) {
	bomb := compressed(32)
	for _, c := range []struct {
		name    string
		message []byte
		reason  string
	}{
		{"compressed", bomb, "type 9"},
		{"compressed behind a checksum and a ping", checksummed(compound(testPing, bomb)), "type 9"},
		{"nested", compound(compound(bomb)), "type 7"},
		{"cut short", compound(testPing)[:6], "cut short"},
		{"claims a name of 2 GiB", []byte("\x00\x81\xa4Node\xdb\x7f\xff\xff\xff"), "type 0xdb"},
		{"claims an extension of 2 GiB", []byte("\x00\x81\xa1X\xc9\x7f\xff\xff\xff\xff"), "type 0xc9"},
	} {
		for name, from := range senders {
			t.Run(c.name+"/"+name, func(t *testing.T) { wantRefusal(t, asPacket, from, c.message, c.reason) })
		}
	}
}

// H10: anyone who has captured an encrypted message can change its version byte, without the key.
func TestScreen_RefusesAChangedEncryptionVersion(t *testing.T) {
	ping := slices.Concat(testPing, testPing) // long enough for version 0
	for name, send := range map[string]route{"packet": asPacket, "request": asRequest, "reply": asReply} {
		t.Run(name, func(t *testing.T) { wantRefusal(t, send, sender{testKey, 0}, ping, "--gossip-key") })
	}
}

func TestScreen_RefusesAnEmptyEncryptedMessage(t *testing.T) {
	wantRefusal(t, asReply, sender{testKey, encryptionVersion}, nil, "EOF")
}

// inBubble runs a receiver in virtual time, so that nothing that it sends can leave the process. peer reaches it.
func inBubble(t *testing.T, key []byte, test func(t *testing.T, to *receiver, peer *gossipEnd)) {
	synctest.Test(t, func(t *testing.T) {
		network := newGossipNet()
		to := startReceiver(t, "a", key, network.add(1))
		defer time.Sleep(time.Minute) // memberlist's remaining goroutines end after their timeouts
		defer to.close()
		test(t, to, network.add(2))
	})
}

// The largest list that a cluster can have is admitted, and a longer message is not. Unfinished messages share a limit,
// and give their part back when their connections time out (I13).
func TestScreen_LimitsTheMemoryOfConnections(t *testing.T) {
	member := listedMember{Name: strings.Repeat("n", 300), Meta: make([]byte, memberlist.MetaMaxSize),
		State: memberlist.StateDead, Vsn: []byte{1, 5, 2, 0, 0, 0}}
	largest, tooLong := labelled(pushPull(maxMembers, member)), labelled(pushPull(3*maxMembers, member))
	inBubble(t, nil, func(t *testing.T, to *receiver, peer *gossipEnd) {
		wantAnswer := func(request []byte, want string) {
			t.Helper()
			if got := exchange(must(peer.DialTimeout(to.addr, time.Second)), request); !bytes.Contains(got, []byte(want)) {
				t.Errorf("the answer is %q, want one with %q", got, want)
			}
		}
		wantAnswer(tooLong, "the message has more than")
		for range maxHeldBytes / len(largest) {
			must(must(peer.DialTimeout(to.addr, time.Second)).Write(largest[:len(largest)-1]))
		}
		synctest.Wait()
		wantAnswer(largest, "all gossip connections")
		time.Sleep(2 * tcpTimeout)
		wantAnswer(largest, to.self.member())
	})
}

// Real memberlists join, probe directly and indirectly, suspect, refute and leave. Nothing that they send is refused.
func TestScreen_AdmitsWhatNodesSend(t *testing.T) {
	for name, from := range senders {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := newGossipNet()
				var nodes []*receiver
				var last *gossipEnd
				for i, name := range []vtop.NodeName{"a", "b", "c", "d"} {
					last = network.add(i + 1)
					nodes = append(nodes, startReceiver(t, name, from.key, last))
					must(nodes[i].list.Join([]string{nodes[0].addr}))
				}
				if udp, tcp := nodes[1].ping(nodes[0].addr); udp != nil || tcp != nil {
					t.Errorf("the check of a port: %v, %v", udp, tcp)
				}
				for _, cut := range []bool{false, true, false} {
					network.mu.Lock()
					network.cut[last] = cut
					network.mu.Unlock()
					time.Sleep(20 * time.Second)
				}
				var logs string
				for _, n := range nodes {
					n.close()
					logs += n.out.String()
				}
				if strings.Contains(logs, "refused") || strings.Contains(logs, "failed to receive") ||
					!strings.Contains(logs, "Suspect") {
					t.Errorf("want a suspected node and no refusal:\n%s", logs)
				}
				time.Sleep(time.Minute)
			})
		})
	}
}

// The real memberlist runs behind the screen, and gets the input as a packet, a request and a reply. It must not panic
// or allocate much, and must answer afterwards.
func FuzzScreen(f *testing.F) {
	meta := NodeMeta{Name: "b", Incarnation: 1}
	member := listedMember{Name: meta.member(), Addr: []byte{127, 0, 0, 1}, Port: 3, Meta: must(meta.Encode()),
		Incarnation: 1, Vsn: []byte{1, 5, 2, 0, 0, 0}}
	about := struct {
		listedMember
		Node string
	}{member, member.Name}
	for _, seed := range [][]byte{
		nil, testPing, compressed(0), pushPull(2, member), pushPull(1, listedMember{Vsn: []byte{1}}),
		append(message(msgUser, userHeader{1}), 0), message(msgUser, userHeader{1 << 62}),
		compound(message(msgAlive, about), message(msgSuspect, about), message(msgDead, about)),
		checksummed(message(msgIndirectPing, about)), sender{testKey, 0}.packet(slices.Concat(testPing, testPing)),
		sender{testKey, encryptionVersion}.stream(testPing),
	} {
		f.Add(seed, false, false)
		f.Add(seed, true, false)
		f.Add(seed, true, true)
	}
	f.Fuzz(func(t *testing.T, input []byte, nodeHasKey, senderHasKey bool) {
		keyed := map[bool]sender{true: {testKey, encryptionVersion}}
		node, from := keyed[nodeHasKey], keyed[senderHasKey]
		inBubble(t, node.key, func(t *testing.T, to *receiver, peer *gossipEnd) {
			before := allocated()
			go func() { exchange(<-peer.streams, from.stream(input)) }()
			_, _ = to.list.Join([]string{peer.addr.String()}) // most inputs are refused
			must(peer.WriteTo(labelled(from.packet(input)), to.addr))
			exchange(must(peer.DialTimeout(to.addr, time.Second)), labelled(from.stream(input)))
			synctest.Wait()
			if used := allocated() - before; used > uint64(8<<20+2000*len(input)) {
				t.Errorf("an input of %d bytes allocated %d", len(input), used)
			}
			if udp, tcp := to.ping(to.addr); udp != nil || tcp != nil {
				t.Errorf("the node does not answer: %v, %v", udp, tcp)
			}
		})
	})
}
