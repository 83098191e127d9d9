package rights

import "slices"

// Policy is the content of a rights file.
type Policy struct {
	roles []*role
	masks []*mask
}

// role gives its members a grant in some clusters.
type role struct {
	name          string
	users, groups []string // its members
	clusters      []string // nil: all
	grant         Grant
	unmask        []string // the names of masks
}

// mask hides fields of records from all users but those of the roles that unmask it.
type mask struct {
	name     string
	clusters []string // nil: all
	topics   []Pattern
	fields   []field
	applied  []*finding // for each pattern in topics, whether it has ever matched
}

func (m *mask) covers(topic string) bool {
	return slices.ContainsFunc(m.topics, func(p Pattern) bool { return p.Matches(topic) })
}

// Access is what a policy gives one user in one cluster.
type Access struct {
	Grant
	masks []*mask
}

// For returns the sum of a user's roles in a cluster.
func (p *Policy) For(user string, groups []string, cluster string) Access {
	var a Access
	var unmasked []string
	for _, r := range p.roles {
		member := includes(r.users, user) || slices.ContainsFunc(groups, func(g string) bool { return slices.Contains(r.groups, g) })
		if member && (r.clusters == nil || includes(r.clusters, cluster)) {
			a.Grant, unmasked = append(a.Grant, r.grant...), append(unmasked, r.unmask...)
		}
	}
	for _, m := range p.masks {
		if (m.clusters == nil || includes(m.clusters, cluster)) && !includes(unmasked, m.name) {
			a.masks = append(a.masks, m)
		}
	}
	return a
}

// includes reports whether a list has a name, or * for all names.
func includes(list []string, name string) bool {
	return slices.Contains(list, name) || slices.Contains(list, string(all))
}

// Equal reports whether two accesses are the same. Masks of different readings of a file count as different.
func (a Access) Equal(b Access) bool {
	return slices.Equal(a.Grant, b.Grant) && slices.Equal(a.masks, b.masks)
}

// Masker returns what hides fields in the records of a topic; nil if no mask applies.
func (a Access) Masker(topic string) *Masker {
	var fields []field
	for _, m := range a.masks {
		if m.covers(topic) {
			fields = append(fields, m.fields...)
		}
	}
	if fields == nil {
		return nil
	}
	return newMasker(fields)
}

// HasMasks reports whether a mask applies to the user in any topic.
func (a Access) HasMasks() bool { return len(a.masks) > 0 }
