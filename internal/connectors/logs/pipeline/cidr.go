package pipeline

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
)

var cidrFilter = filter{"cidr", "Applies the common options if an address lies in a network.", []option{
	{"address", anArray, "", "The addresses; templates."},
	{"address_field", aField, "", "A field with an address or an array of them, in place of address."},
	{"network", anArray, "", "The networks; templates, each of which may give several with commas between them."},
	{"network_path", aText, "", "A file of networks, in place of network."},
	{"separator", aText, "", "The text between the networks of that file; by default a line break."},
	{"refresh_interval", aNumber, "600", "The seconds between looks for a change of that file."},
}, newCIDR}

// newCIDR compiles Logstash's cidr filter. The filter changes nothing itself. It reports whether an address is in one of the networks, and
// the pipeline then applies the options that all filters have, such as add_tag.
func newCIDR(a *arguments) run {
	a.exclusive("address", "address_field")
	a.exclusive("network", "network_path")
	addresses, source := a.templates("address"), a.target("address_field")
	var fixed []netip.Prefix    // from constant templates, or from the file
	var expanded []netip.Prefix // from the templates in varying, for the current event
	var varying []*template
	for _, t := range a.templates("network") {
		var invalid string
		if !t.isConstant() {
			varying = append(varying, t)
		} else if fixed, invalid = appendNetworks(fixed, t.text, ","); invalid != "" {
			a.caution(a.at("network"), "%q is no network, and has no effect.", invalid)
		}
	}
	refresh := func() {}
	if a.has("network_path") {
		separator := "\n"
		if a.has("separator") {
			separator = a.text("separator")
		}
		refresh = a.watchText("network_path", a.number("refresh_interval"), func(budget *event, text string) error {
			budget.take((strings.Count(text, separator) + 1) * nodeBytes) // charges each network to the memory limit
			read, _ := appendNetworks(nil, text, separator)
			if read == nil {
				return fmt.Errorf("it has no networks with %q between them", separator)
			}
			fixed = read
			return nil
		})
	}
	return func(e *event) bool {
		refresh()
		expanded = expanded[:0]
		for _, t := range varying {
			expanded, _ = appendNetworks(expanded, t.expand(e), ",")
		}
		inside := func(text string) bool {
			e.step(len(fixed) + len(expanded)) // charges each comparison to the event's work limit
			address, ok := readNetwork(text)
			has := func(network netip.Prefix) bool {
				return network.Bits() <= address.Bits() && network.Contains(address.Addr())
			}
			return ok && (slices.ContainsFunc(fixed, has) || slices.ContainsFunc(expanded, has))
		}
		if source != nil {
			return slices.ContainsFunc(e.asArray(e.get(source)).node.members, func(m member) bool { return inside(m.text) })
		}
		return slices.ContainsFunc(addresses, func(t *template) bool { return inside(t.expand(e)) })
	}
}

// appendNetworks parses a list of networks and appends them. It skips the invalid entries, and returns the last of those.
func appendNetworks(networks []netip.Prefix, list, separator string) (_ []netip.Prefix, invalid string) {
	for text := range strings.SplitSeq(list, separator) {
		if network, ok := readNetwork(strip(text)); ok {
			networks = append(networks, network)
		} else {
			invalid = text
		}
	}
	return networks, invalid
}

// readNetwork parses a network as Ruby's IPAddr does: an address, optionally with a prefix length or a mask after a slash.
func readNetwork(text string) (netip.Prefix, bool) {
	text, mask, masked := strings.Cut(text, "/")
	address, ok := readAddress(text)
	if !ok {
		return netip.Prefix{}, false
	}
	bits := address.BitLen()
	if length := leadingDigits(mask); length > 0 && length == len(mask) && length <= 3 {
		bits = int(leadingInteger(mask).num)
	} else if masked {
		dotted, _ := readAddress(mask)
		ones, size := net.IPMask(dotted.AsSlice()).Size()
		if bits = ones; size != address.BitLen() {
			return netip.Prefix{}, false
		}
	}
	network, err := address.Prefix(bits)
	return network, err == nil
}

// readAddress parses an IP address. It also accepts an IPv6 address in brackets.
func readAddress(text string) (netip.Addr, bool) {
	if len(text) > 2 && text[0] == '[' && text[len(text)-1] == ']' && strings.Contains(text, ":") {
		text = text[1 : len(text)-1]
	}
	if text == "" || text[0] != ':' && !isDigit(text[0]) && !strings.Contains(text, ":") {
		return netip.Addr{}, false // without the allocation of an error
	}
	if zone := strings.IndexByte(text, '%'); zone > 0 && strings.Contains(text, ":") {
		text = text[:zone]
	}
	address, err := netip.ParseAddr(text)
	return address, err == nil
}
