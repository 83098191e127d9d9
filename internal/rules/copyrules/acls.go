package copyrules

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/rules/acl"
)

// Covers reports whether the pattern of an ACL matches the name of a resource.
func Covers(e acl.Entry, name string) bool {
	if e.PatternType == acl.Prefixed {
		return strings.HasPrefix(name, e.ResourceName)
	}
	return e.ResourceName == name || e.ResourceName == acl.Wildcard
}

// CoversAny reports whether the pattern of an ACL matches one of some sorted names.
func CoversAny(e acl.Entry, sorted []string) bool {
	i, _ := slices.BinarySearch(sorted, e.ResourceName)
	return i < len(sorted) && Covers(e, sorted[i]) || len(sorted) > 0 && isWildcard(e)
}

func isWildcard(e acl.Entry) bool {
	return e.PatternType != acl.Prefixed && e.ResourceName == acl.Wildcard
}

// OnTopic returns the ACLs that apply to a topic, as literal ACLs of the name that its copy has.
func OnTopic(all []acl.Entry, topic, copyName string) (found []acl.Entry) {
	for _, e := range all {
		if e.ResourceType == acl.Topic && Covers(e, topic) {
			e.ResourceName, e.PatternType = copyName, acl.Literal
			found = append(found, e)
		}
	}
	return found
}

// Implies reports whether a and b have the same permission type (allow or deny), and a applies to every request to which b applies.
func Implies(a, b acl.Entry) bool {
	return a.Permission == b.Permission && includesResources(a, b) && includesPrincipals(a, b) && includesHosts(a, b) &&
		includesOperation(a, b.Operation)
}

func includesResources(a, b acl.Entry) bool {
	switch {
	case a.ResourceType != b.ResourceType:
		return false
	case isWildcard(a), isWildcard(b):
		return isWildcard(a)
	}
	return Covers(a, b.ResourceName) && (a.PatternType == acl.Prefixed || b.PatternType != acl.Prefixed)
}

func includesPrincipals(a, b acl.Entry) bool {
	return a.Principal == b.Principal || a.Principal == acl.AnyUser
}

func includesHosts(a, b acl.Entry) bool {
	return b.Inactive || a.Hosts().Includes(b.Hosts())
}

func includesOperation(e acl.Entry, operation int8) bool {
	return acl.Includes(e.Permission, e.Operation, operation)
}

// shared returns the intersection of two ACLs: a, narrowed to the requests to which b also applies, as one ACL for each operation.
// Two networks overlap only if one includes the other.
func shared(a, b acl.Entry) (parts []acl.Entry) {
	either := func(includes func(a, b acl.Entry) bool) bool { return includes(a, b) || includes(b, a) }
	if a.Inactive || b.Inactive || !either(includesPrincipals) || !either(includesResources) || !either(includesHosts) {
		return nil
	}
	part := a
	if includesResources(a, b) {
		part.ResourceName, part.PatternType = b.ResourceName, b.PatternType
	}
	if includesPrincipals(a, b) {
		part.Principal = b.Principal
	}
	if includesHosts(a, b) {
		part.Host = b.Host
	}
	for _, operation := range []int8{a.Operation, b.Operation, acl.Describe, acl.DescribeConfigs} {
		if includesOperation(a, operation) && includesOperation(b, operation) {
			part.Operation = operation
			parts = append(parts, part)
		}
	}
	return parts
}

// ACLChange adds an ACL to the target of a copy, or removes one from it.
type ACLChange struct {
	acl.Entry
	Remove bool
}

// Grants reports whether a change can give access: it adds an allow, or removes a deny.
func (c ACLChange) Grants() bool { return c.Remove != (c.Permission == acl.Allow) }

// Rank orders changes so that a copier may stop after any of them. Denies are added first and removed last. All additions precede
// the removals, because a resource without ACLs may be open to everyone.
func (c ACLChange) Rank() int {
	rank := 0
	if c.Remove {
		rank += 2
	}
	if c.Grants() {
		rank++
	}
	return rank
}

// Withheld is a change that would give access that neither cluster gives.
type Withheld struct {
	ACLChange
	// Because is a deny of the source that the target lacks, or an allow of the target that the source lacks.
	Because acl.Entry
}

// SafeACLChanges returns those of a copier's changes that it may apply, in the order of Rank, and those that it must report instead.
// source and target are all ACLs of the two clusters, including those that the copier does not copy. If it renames topics, source
// has the results of OnTopic.
//
// After any prefix of the safe changes, the target's ACLs allow a request only if they did before, or if the source's do.
func SafeACLChanges(source, target []acl.Entry, changes []ACLChange) (safe []ACLChange, withheld []Withheld) {
	changes = slices.Clone(changes)
	slices.SortStableFunc(changes, func(a, b ACLChange) int { return a.Rank() - b.Rank() })
	after := applied(target, changes)
	lacking, surplus := only(source, after, acl.Deny), only(after, source, acl.Allow)
	for _, c := range changes {
		var because acl.Entry
		var unsafe bool
		if c.Grants() {
			because, unsafe = unmatched(lacking, c.Entry, after)
		}
		if c.Grants() && c.Remove && !unsafe {
			because, unsafe = unmatched(surplus, c.Entry, source)
		}
		if unsafe {
			withheld = append(withheld, Withheld{c, because})
		} else {
			safe = append(safe, c)
		}
	}
	return safe, withheld
}

func applied(entries []acl.Entry, changes []ACLChange) []acl.Entry {
	entries = slices.Clone(entries)
	removed := map[acl.Entry]bool{}
	for _, c := range changes {
		if c.Remove {
			removed[c.Entry] = true
		} else {
			entries = append(entries, c.Entry)
		}
	}
	return slices.DeleteFunc(entries, func(e acl.Entry) bool { return removed[e] })
}

// only returns the entries of a permission that others lacks.
func only(entries, others []acl.Entry, permission int8) []acl.Entry {
	has := make(map[acl.Entry]bool, len(others))
	for _, e := range others {
		has[e] = true
	}
	return slices.DeleteFunc(slices.Clone(entries), func(e acl.Entry) bool { return e.Permission != permission || has[e] })
}

// unmatched finds an entry that says something about the requests of scope that none of others says.
func unmatched(entries []acl.Entry, scope acl.Entry, others []acl.Entry) (_ acl.Entry, found bool) {
	for _, e := range entries {
		for _, part := range shared(e, scope) {
			if !slices.ContainsFunc(others, func(other acl.Entry) bool { return Implies(other, part) }) {
				return e, true
			}
		}
	}
	return acl.Entry{}, false
}
