package input

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

var (
	hostName = regexp.MustCompile(`^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*\.?$`)
	// numeric matches what can only be meant as an IPv4 address.
	numeric = regexp.MustCompile(`^[\d.]*\.[\d.]*$`)
)

// Host reads a DNS name or an IP address. It returns an IPv6 address without brackets.
func Host(text string) (string, error) {
	host := Clean(text)
	if inner, ok := strings.CutPrefix(host, "["); ok {
		host = strings.TrimSuffix(inner, "]")
	}
	if err := checkHost(host); err != nil {
		return "", fmt.Errorf("host %q: %w", text, err)
	}
	return host, nil
}

func checkHost(host string) error {
	if _, err := netip.ParseAddr(host); err == nil && !strings.ContainsFunc(host, blank) {
		return nil
	}
	if numeric.MatchString(host) {
		return errors.New("an IPv4 address has four numbers from 0 to 255, without leading zeros")
	}
	if !hostName.MatchString(host) {
		return errors.New("want an IP address, or a DNS name of letters, digits, dots and hyphens")
	}
	return nil
}

// ListenAddress reads HOST:PORT. The host may be empty or a wildcard, for all interfaces.
func ListenAddress(text string) (string, error) {
	address := Clean(text)
	if err := checkAddress(address); err != nil {
		return "", fmt.Errorf("address %q: %w", text, err)
	}
	return address, nil
}

// Address reads a HOST:PORT to connect to, so it refuses a wildcard. If defaultPort is set, the port may be omitted.
func Address(text, defaultPort string) (string, error) {
	address := Clean(text)
	if host, err := Host(address); err == nil && defaultPort != "" {
		address = net.JoinHostPort(host, defaultPort)
	}
	err := checkAddress(address)
	if err == nil && Wildcard(address) {
		err = errors.New("other machines can't connect to a wildcard address: want the name or IP address of the machine")
	}
	if err != nil {
		return "", fmt.Errorf("address %q: %w", text, err)
	}
	return address, nil
}

// Wildcard reports whether a HOST:PORT means all interfaces.
func Wildcard(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return err == nil && (host == "" || net.ParseIP(host).IsUnspecified())
}

func checkAddress(address string) error {
	if scheme, _, ok := strings.Cut(address, "://"); ok {
		return fmt.Errorf("want HOST:PORT, without %q", scheme+"://")
	}
	if strings.ContainsFunc(address, blank) || strings.ContainsAny(address, ",;") {
		return errors.New("want one HOST:PORT, without blanks or commas")
	}
	host, port, err := net.SplitHostPort(address)
	switch {
	case err != nil && strings.Count(address, ":") > 1 && !strings.HasPrefix(address, "["):
		return errors.New("want HOST:PORT; an IPv6 address needs brackets, as in [::1]:9092")
	case err != nil:
		return errors.New("want HOST:PORT")
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return fmt.Errorf("port %q: want 1 to 65535", port)
	}
	if host == "" {
		return nil
	}
	return checkHost(host)
}
