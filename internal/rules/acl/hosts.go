package acl

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

// NetworksVersion is the metadata.version from which the host of an ACL may be a network in CIDR notation: 4.4-IV1 (KIP-1276).
const NetworksVersion = 32

// Hosts is a set of client addresses: all, a network, or a single address. The zero value is the empty set.
type Hosts struct {
	network netip.Prefix // a single address is a network of full length
	text    string       // the wildcard, or a text that is no address and so only equals itself
}

// ParseHosts reads the host of an ACL, or the address of a client.
func ParseHosts(host string) Hosts {
	if IsNetwork(host) {
		if network, ok := parseNetwork(host); ok {
			return Hosts{network: network}
		}
	} else if address, err := netip.ParseAddr(host); err == nil {
		address = address.Unmap()
		return Hosts{network: netip.PrefixFrom(address, address.BitLen())} // a prefix has no zone
	}
	return Hosts{text: host}
}

// Includes reports whether every address of other belongs to h. An IPv6 network includes no IPv4 address, as in Apache Kafka.
func (h Hosts) Includes(other Hosts) bool {
	if h.network.IsValid() {
		return h.network.Bits() <= other.network.Bits() && h.network.Contains(other.network.Addr())
	}
	return h.text == Wildcard || h.text != "" && h == other
}

// HasAddresses reports whether the set can include a client. A host name cannot, because it is never resolved.
func (h Hosts) HasAddresses() bool { return h.network.IsValid() || h.text == Wildcard }

// IsNetwork reports whether a host is written as a network, whether that is valid or not.
func IsNetwork(host string) bool { return strings.Contains(host, "/") }

// CheckHost returns an error for a host that Apache Kafka refuses in a new ACL.
func CheckHost(host string) error {
	switch {
	case host == "":
		return errors.New("the host is empty; * stands for all hosts")
	case IsNetwork(host) && !ParseHosts(host).network.IsValid():
		return fmt.Errorf("the host %q is not a network in CIDR notation, such as 10.0.0.0/8 or 2001:db8::/32", host)
	}
	return nil
}

var (
	ipv4Network  = regexp.MustCompile(`^\d{1,3}(\.\d{1,3}){3}/\d{1,2}$`)
	leadingZeros = regexp.MustCompile(`\b0+(\d)`)
)

// parseNetwork accepts the spellings that Apache Kafka accepts, because a deny that is copied from there must apply here too. Unlike
// netip.ParsePrefix, Kafka reads leading zeros as decimal, and allows brackets and a zone in an IPv6 address.
func parseNetwork(host string) (_ netip.Prefix, ok bool) {
	text, length, _ := strings.Cut(host, "/")
	if ipv4Network.MatchString(host) {
		text = leadingZeros.ReplaceAllString(text, "$1")
	} else if !strings.Contains(text, ":") {
		return netip.Prefix{}, false
	} else if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") {
		text = text[1 : len(text)-1]
	}
	address, addressErr := netip.ParseAddr(text)
	bits, bitsErr := strconv.Atoi(length)
	network := netip.PrefixFrom(address, bits).Masked()
	return network, addressErr == nil && bitsErr == nil && network.IsValid() && !address.Is4In6()
}

// Hosts returns the addresses to which the entry applies.
func (e Entry) Hosts() Hosts {
	if e.Inactive {
		return Hosts{}
	}
	return ParseHosts(e.Host)
}

// NeedsActivation reports whether an entry is inactive unless it is known to have been created for an authorizer that matches networks.
// Millrace 0.10.0 and Apache Kafka 4.3 store any host, and a network matches no client there. A forgotten allow for a network must not
// begin to grant access with an upgrade or a copy. A deny for a network always applies, and an invalid host never does.
func (e Entry) NeedsActivation() bool {
	return IsNetwork(e.Host) && e.Permission == Allow || CheckHost(e.Host) != nil
}
