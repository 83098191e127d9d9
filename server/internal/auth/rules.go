// Package auth decides what a principal may do, from the access control entries of the cluster.
package auth

import (
	"iter"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Codes of access control entries, in the protocol's numbering.
const (
	Any = 1 // in filters: of any kind

	Cluster = acl.Cluster // a resource type; the others are not looked at here

	Match    = 2 // a pattern type of filters
	Literal  = acl.Literal
	Prefixed = acl.Prefixed

	All             = acl.All // operations
	Read            = acl.Read
	Write           = acl.Write
	Delete          = acl.Delete
	Alter           = acl.Alter
	Describe        = acl.Describe
	DescribeConfigs = acl.DescribeConfigs
	AlterConfigs    = acl.AlterConfigs

	Deny  = acl.Deny // permissions
	Allow = acl.Allow
)

// ClusterName is the name of the one resource of type Cluster.
const ClusterName = "kafka-cluster"

// Rules are the access control entries of an image, indexed for decisions.
type Rules = acl.Rules

// Unloaded returns the rules of a node that has not read the metadata yet. They allow only super users.
func Unloaded(s Settings) *Rules {
	return acl.New(acl.Defaults{SuperUsers: s.super}, slices.Values([]acl.Entry{}))
}

// New makes rules of access control entries.
func New(s Settings, acls iter.Seq[*metadata.ACL]) *Rules {
	return acl.New(acl.Defaults{SuperUsers: s.super, AllowIfNoACL: s.open}, func(yield func(acl.Entry) bool) {
		for a := range acls {
			if !yield(a.Entry()) {
				return
			}
		}
	})
}

// Filter is the ACL filter of a request. A field that is nil or Any matches every value.
type Filter struct {
	ResourceType, PatternType, Operation, Permission int8
	Name, Principal, Host                            *string
}

// Selects reports whether a filter selects an entry.
func (f *Filter) Selects(a *metadata.ACL) bool {
	is := func(wanted *string, value string) bool { return wanted == nil || *wanted == value }
	of := func(wanted, value int8) bool { return wanted == Any || wanted == value }
	if !of(f.ResourceType, a.ResourceType) || !of(f.Operation, a.Operation) || !of(f.Permission, a.Permission) || !is(f.Principal, a.Principal) || !is(f.Host, a.Host) {
		return false
	}
	if f.PatternType == Match { // whatever has an effect on the resource of the name
		return is(f.Name, a.ResourceName) || a.PatternType == Literal && a.ResourceName == acl.Wildcard || a.PatternType == Prefixed && strings.HasPrefix(*f.Name, a.ResourceName)
	}
	return of(f.PatternType, a.PatternType) && is(f.Name, a.ResourceName)
}
