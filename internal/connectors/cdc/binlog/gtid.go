package binlog

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"
)

// GTID names a transaction on all servers. The zero value is that of an anonymous transaction.
type GTID struct {
	Source         string // MySQL: UUID or UUID:TAG, in lower case
	Domain, Server uint32 // MariaDB
	Number         uint64
}

// ParseGTID reads UUID[:TAG]:NUMBER or DOMAIN-SERVER-NUMBER.
func ParseGTID(text string) (GTID, error) {
	s, err := ParseGTIDSet(text)
	switch {
	case err != nil || strings.Contains(text, ","):
	case len(s.domains) == 1:
		return s.domains[0], nil
	case len(s.spans) == 1 && s.spans[0].first == s.spans[0].last:
		return GTID{Source: s.spans[0].source, Number: s.spans[0].first}, nil
	}
	return GTID{}, fmt.Errorf("%.100q is not a GTID", text)
}

// IsZero reports whether the transaction is anonymous.
func (g GTID) IsZero() bool { return g == GTID{} }

func (g GTID) String() string { return string(g.Append(make([]byte, 0, 64))) }

// Append appends the server's text for g, which is empty for the zero value.
func (g GTID) Append(dst []byte) []byte {
	switch {
	case g.IsZero():
		return dst
	case g.Source != "":
		dst = append(append(dst, g.Source...), ':')
	default:
		dst = append(strconv.AppendUint(dst, uint64(g.Domain), 10), '-')
		dst = append(strconv.AppendUint(dst, uint64(g.Server), 10), '-')
	}
	return strconv.AppendUint(dst, g.Number, 10)
}

// GTIDSet is a set of transactions. The zero value is empty. Add and Merge work in place, so a copy needs Clone.
type GTIDSet struct {
	spans   []span // MySQL. Invariant: sorted, and no two of a source overlap or touch
	domains []GTID // MariaDB: the last transaction of each domain, which stands for all with lower numbers. Sorted
}

type span struct {
	source      string
	first, last uint64
}

var (
	uuidForm = regexp.MustCompile(`^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$`)
	tagForm  = regexp.MustCompile(`^[a-z_][a-z_\d]{0,31}$`)
)

// ParseGTIDSet reads a set as either server prints it.
func ParseGTIDSet(text string) (GTIDSet, error) {
	var s GTIDSet
	for part := range strings.SplitSeq(strings.ToLower(text), ",") {
		part = strings.TrimSpace(part)
		add := s.addDomainText
		if strings.Contains(part, ":") {
			add = s.addSourceText
		}
		if part != "" && !add(part) {
			return GTIDSet{}, fmt.Errorf("%.100q is not a GTID set; expected UUID:FIRST-LAST or DOMAIN-SERVER-NUMBER", part)
		}
	}
	if len(s.spans) > 0 && len(s.domains) > 0 {
		return GTIDSet{}, errors.New("the set has GTIDs of both MySQL and MariaDB")
	}
	return s, nil
}

func (s *GTIDSet) addDomainText(text string) bool {
	parts := strings.Split(text, "-")
	if len(parts) != 3 {
		return false
	}
	domain, err1 := strconv.ParseUint(parts[0], 10, 32)
	server, err2 := strconv.ParseUint(parts[1], 10, 32)
	number, err3 := strconv.ParseUint(parts[2], 10, 64)
	s.Merge(GTIDSet{domains: []GTID{{Domain: uint32(domain), Server: uint32(server), Number: number}}})
	return cmp.Or(err1, err2, err3) == nil
}

func (s *GTIDSet) addSourceText(text string) bool {
	uuid, rest, _ := strings.Cut(text, ":")
	source := uuid
	for part := range strings.SplitSeq(rest, ":") {
		if tagForm.MatchString(part) {
			source = uuid + ":" + part
			continue
		}
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, err1 := strconv.ParseUint(from, 10, 64)
		last, err2 := strconv.ParseUint(to, 10, 64)
		if err1 != nil || err2 != nil || !s.addSpan(span{source, first, last}) {
			return false
		}
	}
	return uuidForm.MatchString(uuid)
}

// search returns the index of the first span that does not end before a transaction.
func (s GTIDSet) search(source string, number uint64) int {
	return sort.Search(len(s.spans), func(i int) bool {
		return cmp.Or(strings.Compare(s.spans[i].source, source), cmp.Compare(s.spans[i].last, number)) >= 0
	})
}

func (s GTIDSet) searchDomain(domain uint32) (int, bool) {
	return slices.BinarySearchFunc(s.domains, domain, func(g GTID, domain uint32) int { return cmp.Compare(g.Domain, domain) })
}

// addSpan reports whether the span is valid.
func (s *GTIDSet) addSpan(n span) bool {
	if n.first == 0 || n.first > n.last || n.last > math.MaxInt64 {
		return false
	}
	from := s.search(n.source, n.first-1)
	to := from
	for ; to < len(s.spans) && s.spans[to].source == n.source && s.spans[to].first <= n.last+1; to++ {
		n.first, n.last = min(n.first, s.spans[to].first), max(n.last, s.spans[to].last)
	}
	s.spans = slices.Replace(s.spans, from, to, n)
	return true
}

// Add adds the next transaction of a log. For MariaDB it replaces the position of the domain, even with a lower number.
func (s *GTIDSet) Add(g GTID) {
	switch i, found := s.searchDomain(g.Domain); {
	case g.IsZero():
	case g.Source != "":
		s.addSpan(span{g.Source, g.Number, g.Number})
	case found:
		s.domains[i] = g
	default:
		s.domains = slices.Insert(s.domains, i, g)
	}
}

// Merge adds the transactions of o.
func (s *GTIDSet) Merge(o GTIDSet) {
	for _, n := range o.spans {
		s.addSpan(n)
	}
	for _, g := range o.domains {
		if !s.Has(g) {
			s.Add(g)
		}
	}
}

// Clone returns a set that shares no memory with s.
func (s GTIDSet) Clone() GTIDSet { return GTIDSet{slices.Clone(s.spans), slices.Clone(s.domains)} }

// IsEmpty reports whether the set has no transaction.
func (s GTIDSet) IsEmpty() bool { return len(s.spans) == 0 && len(s.domains) == 0 }

// Has reports whether g is in the set. MariaDB's server ids do not count.
func (s GTIDSet) Has(g GTID) bool {
	if g.Source != "" {
		return s.hasSpan(span{g.Source, g.Number, g.Number})
	}
	i, found := s.searchDomain(g.Domain)
	return found && !g.IsZero() && g.Number <= s.domains[i].Number
}

func (s GTIDSet) hasSpan(n span) bool {
	i := s.search(n.source, n.last)
	return i < len(s.spans) && s.spans[i].source == n.source && s.spans[i].first <= n.first
}

// Contains reports whether s has all transactions of o.
func (s GTIDSet) Contains(o GTIDSet) bool {
	return !slices.ContainsFunc(o.spans, func(n span) bool { return !s.hasSpan(n) }) &&
		!slices.ContainsFunc(o.domains, func(g GTID) bool { return !s.Has(g) })
}

// Minus returns the transactions that o lacks. For MariaDB these are the positions that o has not reached.
func (s GTIDSet) Minus(o GTIDSet) GTIDSet {
	rest := GTIDSet{domains: slices.DeleteFunc(slices.Clone(s.domains), o.Has)}
	for _, n := range s.spans {
		for _, removed := range o.spans[o.search(n.source, n.first):] {
			if removed.source != n.source || removed.first > n.last {
				break
			}
			rest.addSpan(span{n.source, n.first, removed.first - 1})
			n.first = removed.last + 1
		}
		rest.addSpan(n)
	}
	return rest
}

func (s GTIDSet) String() string { return string(s.Append(nil)) }

// Append appends the server's text for the set, in one line.
func (s GTIDSet) Append(dst []byte) []byte {
	start := len(dst)
	separate := func() {
		if len(dst) > start {
			dst = append(dst, ',')
		}
	}
	for _, g := range s.domains {
		separate()
		dst = g.Append(dst)
	}
	var previous string
	for _, n := range s.spans {
		if uuid, _, _ := strings.Cut(n.source, ":"); !strings.HasPrefix(previous, uuid) {
			separate()
			dst = append(dst, n.source...)
		} else if n.source != previous {
			dst = append(dst, n.source[len(uuid):]...)
		}
		previous = n.source
		dst = strconv.AppendUint(append(dst, ':'), n.first, 10)
		if n.last > n.first {
			dst = strconv.AppendUint(append(dst, '-'), n.last, 10)
		}
	}
	return dst
}
