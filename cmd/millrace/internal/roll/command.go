package roll

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Command is the words of the command that restarts a node, with {host} and {id} in them.
type Command []string

func (c Command) has(placeholder string) bool {
	return slices.ContainsFunc(c, func(word string) bool { return strings.Contains(word, placeholder) })
}

// NamesNode reports whether the command differs from node to node.
func (c Command) NamesNode() bool { return c.has("{host}") || c.has("{id}") }

// For returns the command for a node. The host comes from the cluster's metadata, and ssh passes its words to a shell. So anything but a
// plain name or address is refused.
func (c Command) For(n Node) ([]string, error) {
	if c.has("{host}") && !plain(n.Host) {
		return nil, fmt.Errorf("the host of %s is %q, which is no plain host name; use {id} in the command", n, n.Host)
	}
	fill := strings.NewReplacer("{host}", n.Host, "{id}", strconv.Itoa(int(n.ID)))
	words := make([]string, len(c))
	for i, word := range c {
		words[i] = fill.Replace(word)
	}
	return words, nil
}

func plain(host string) bool {
	if address, err := netip.ParseAddr(host); err == nil {
		return address.Zone() == ""
	}
	for i, c := range host {
		alphanumeric := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
		if !alphanumeric && (i == 0 || !strings.ContainsRune(".-_", c)) {
			return false
		}
	}
	return host != ""
}
