// Package acl evaluates Kafka's access control lists, for brokers and for the HTTP services.
package acl

import (
	"iter"
	"slices"
)

// The codes of the protocol that decisions depend on.
const (
	Topic   = 2 // resource types
	Group   = 3
	Cluster = 4

	Literal  = 3 // pattern types
	Prefixed = 4

	All             = 2 // operations
	Read            = 3
	Write           = 4
	Create          = 5
	Delete          = 6
	Alter           = 7
	Describe        = 8
	DescribeConfigs = 10
	AlterConfigs    = 11

	Deny  = 2 // permissions
	Allow = 3
)

const (
	// Wildcard matches all names as a literal resource, and all addresses as a host.
	Wildcard = "*"
	// AnyUser matches all principals.
	AnyUser = "User:*"
)

// Entry is one ACL.
type Entry struct {
	ResourceName, Principal, Host                    string
	ResourceType, PatternType, Operation, Permission int8
	// Inactive entries match no client; see NeedsActivation. They still close their resource if allow.everyone.if.no.acl.found is set.
	Inactive bool
}

// Defaults decide the requests that no ACL entry decides.
type Defaults struct {
	SuperUsers   map[string]bool // super.users
	AllowIfNoACL bool            // allow.everyone.if.no.acl.found
}

// Rules are ACLs, indexed for decisions. They are immutable.
//
//	a super user                        allowed
//	an entry that denies matches        denied
//	an entry that allows matches        allowed
//	no entry is about the resource      as allow.everyone.if.no.acl.found says
//	otherwise                           denied
type Rules struct {
	defaults Defaults
	types    map[int8]*resources
}

// resources are the entries about the resources of one type.
type resources struct {
	literal  map[string][]entry
	prefixed map[string][]entry
	lengths  []int // of the prefixes, each once
}

type entry struct {
	principal             string
	hosts                 Hosts
	operation, permission int8
}

// New makes rules of access control entries.
func New(d Defaults, acls iter.Seq[Entry]) *Rules {
	r := &Rules{defaults: d, types: make(map[int8]*resources)}
	for a := range acls {
		of := r.types[a.ResourceType]
		if of == nil {
			of = &resources{literal: make(map[string][]entry), prefixed: make(map[string][]entry)}
			r.types[a.ResourceType] = of
		}
		e := entry{a.Principal, a.Hosts(), a.Operation, a.Permission}
		if a.PatternType == Prefixed {
			of.prefixed[a.ResourceName] = append(of.prefixed[a.ResourceName], e)
			if !slices.Contains(of.lengths, len(a.ResourceName)) {
				of.lengths = append(of.lengths, len(a.ResourceName))
			}
		} else {
			of.literal[a.ResourceName] = append(of.literal[a.ResourceName], e)
		}
	}
	return r
}

// about yields the lists of entries whose pattern matches a name.
func (o *resources) about(name string) iter.Seq[[]entry] {
	return func(yield func([]entry) bool) {
		if o == nil || !yield(o.literal[name]) || name != Wildcard && !yield(o.literal[Wildcard]) {
			return
		}
		for _, n := range o.lengths {
			if n <= len(name) && !yield(o.prefixed[name[:n]]) {
				return
			}
		}
	}
}

// Allowed reports whether a principal may do an operation on a resource from a host.
func (r *Rules) Allowed(principal, host string, operation, resource int8, name string) bool {
	if r.defaults.SuperUsers[principal] {
		return true
	}
	client := ParseHosts(host)
	found, allowed := false, false
	for entries := range r.types[resource].about(name) {
		found = found || len(entries) > 0
		for i := range entries {
			e := &entries[i]
			if !e.concerns(principal, client) || !e.covers(operation) {
				continue
			}
			if e.permission != Allow {
				return false
			}
			allowed = true
		}
	}
	return allowed || !found && r.defaults.AllowIfNoACL
}

func (e *entry) concerns(principal string, client Hosts) bool {
	return (e.principal == principal || e.principal == AnyUser) && e.hosts.Includes(client)
}

func (e *entry) covers(operation int8) bool { return Includes(e.permission, e.operation, operation) }

// Includes reports whether an ACL with a permission for the operation named applies to the operation asked.
func Includes(permission, named, requested int8) bool {
	return named == requested || named == All || (permission == Allow && slices.Contains(ImpliedBy(requested), named))
}

// ImpliedBy returns the other operations whose allow also allows an operation. A deny implies nothing. The slice is shared.
func ImpliedBy(operation int8) []int8 {
	switch operation {
	case Describe:
		return implyDescribe
	case DescribeConfigs:
		return implyDescribeConfigs
	}
	return nil
}

var (
	implyDescribe        = []int8{Read, Write, Delete, Alter}
	implyDescribeConfigs = []int8{AlterConfigs}
)

// AllowedAny reports whether a principal may do an operation on any resource of a type (KIP-679). An entry that allows counts
// unless one that denies covers all that it allows. Implied operations do not count, as in Apache Kafka.
func (r *Rules) AllowedAny(principal, host string, operation, resource int8) bool {
	if r.Allowed(principal, host, operation, resource, "hardcode") { // Kafka's stand-in for a resource without entries
		return true
	}
	of := r.types[resource]
	if of == nil {
		return false
	}
	client := ParseHosts(host)
	has := func(entries []entry, permission int8) bool {
		return slices.ContainsFunc(entries, func(e entry) bool {
			return e.permission == permission && e.concerns(principal, client) && (e.operation == operation || e.operation == All)
		})
	}
	if has(of.literal[Wildcard], Deny) {
		return false
	}
	deniedByPrefix := func(name string) bool {
		return slices.ContainsFunc(of.lengths, func(n int) bool { return n <= len(name) && has(of.prefixed[name[:n]], Deny) })
	}
	for name, entries := range of.literal {
		if has(entries, Allow) && (name == Wildcard || !has(entries, Deny) && !deniedByPrefix(name)) {
			return true
		}
	}
	for prefix, entries := range of.prefixed {
		if has(entries, Allow) && !deniedByPrefix(prefix) {
			return true
		}
	}
	return false
}

// Patterns returns the names for which entries with a permission cover a principal's operation, sorted. A prefix ends with "*".
func (r *Rules) Patterns(principal, host string, operation, resource, permission int8) (patterns []string) {
	of := r.types[resource]
	if of == nil {
		return nil
	}
	client := ParseHosts(host)
	applies := func(e entry) bool {
		return e.permission == permission && e.concerns(principal, client) && e.covers(operation)
	}
	for suffix, names := range map[string]map[string][]entry{"": of.literal, Wildcard: of.prefixed} {
		for name, entries := range names {
			if slices.ContainsFunc(entries, applies) {
				patterns = append(patterns, name+suffix)
			}
		}
	}
	slices.Sort(patterns)
	return patterns
}
