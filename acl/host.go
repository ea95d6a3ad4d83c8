package acl

import (
	"net/netip"
	"strings"
)

// ForSubnet reports whether the entry's host is a subnet, such as 10.0.0.0/8.
func (e Entry) ForSubnet() bool {
	return strings.Contains(e.Host, "/") && !strings.Contains(e.Host, "%") // a zone may have a slash
}

// hasValidHost refuses a subnet of IPv4 addresses in IPv6 form, as Kafka does. It would match no client.
func (e Entry) hasValidHost() bool {
	if e.ForSubnet() {
		subnet, err := netip.ParsePrefix(e.Host)
		return err == nil && !subnet.Addr().Is4In6()
	}
	_, err := netip.ParseAddr(e.Host)
	return (err == nil || e.Host == Wildcard) && isText(e.Host)
}

// coversHost compares addresses, not their text, because an IPv6 address has many spellings.
func (e Entry) coversHost(host netip.Addr) bool {
	if e.Host == Wildcard {
		return true
	}
	host = host.Unmap().WithZone("")
	if e.ForSubnet() {
		subnet, err := netip.ParsePrefix(e.Host)
		return err == nil && subnet.Contains(host)
	}
	addr, err := netip.ParseAddr(e.Host)
	return err == nil && addr.Unmap().WithZone("") == host
}
