package acl

import (
	"net/netip"
	"strings"
	"testing"
)

// The expected values are the answers of CidrUtils in Apache Kafka 4.4.0.
func TestEntry_SubnetsMatchAsInKafka(t *testing.T) {
	const refused = "refused"
	clients := strings.Fields("10.0.0.1 127.0.0.0 127.255.255.255 128.0.0.0 2001:db8::1")
	for subnet, want := range map[string]string{
		"127.0.0.0/8":   "127.0.0.0 127.255.255.255",
		"127.0.0.1/8":   "127.0.0.0 127.255.255.255",
		"10.0.0.1/32":   "10.0.0.1",
		"0.0.0.0/0":     "10.0.0.1 127.0.0.0 127.255.255.255 128.0.0.0",
		"2001:db8::/32": "2001:db8::1",
		"::/0":          "2001:db8::1",
		"10.0.0.0/33":   refused, "10.0.0/8": refused, "10.0.0.0/": refused, "example.com/8": refused,
		"::ffff:10.0.0.0/104": refused,
	} {
		rule := "allow User:alice " + subnet + " read topic literal orders"
		var got []string
		if entry(t, rule).Check() != nil {
			got = append(got, refused)
		}
		for _, client := range clients {
			if setOf(t, rule).Allows(Client{"User:alice", netip.MustParseAddr(client)}, Read, Topic, "orders") {
				got = append(got, client)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %q", subnet, got, want)
		}
	}
}
