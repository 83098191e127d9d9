package manifest

import "github.com/millrace-io/millrace/internal/admin/access"

// group is a UserGroup. It exists only in the files: each member gets its ACLs as its own. So it works with any Kafka, DENY entries
// hold after a rollback, and every tool shows a user's real permissions.
type group struct {
	Header
	members []string
	rules   []access.Rule // without a principal
}

func (r *reader) group(one resource) {
	spec := one.spec.without("state", "remove the group, and its members lose its ACLs").only("members", "authorization")
	g := group{Header: one.Header}
	for _, member := range spec.get("members").required().items() {
		g.members = append(g.members, member.required().name())
	}
	if v := spec.get("authorization").required(); v.given() {
		g.rules = authorization(v, "", strimziV1)
	}
	if r.claim(g.Header, "group "+g.Name) {
		r.groups = append(r.groups, g)
	}
}

// maxGroupRules bounds the ACLs that groups expand to.
const maxGroupRules = 100_000

// expandGroups adds the ACLs of each group to its members. A member must have its ACLs managed by the files, or it would keep those of
// a group that it leaves.
func (r *reader) expandGroups() {
	users, has := map[string]*User{}, map[access.Rule]bool{}
	for i, u := range r.set.Users {
		users[u.Name] = &r.set.Users[i]
		for _, rule := range u.Rules {
			has[rule] = true
		}
	}
	expanded := 0
	for _, g := range r.groups {
		r.name = g.File
		expanded += len(g.members) * len(g.rules)
		if expanded > maxGroupRules {
			r.problem(g.Line, "the groups give their members more than %d ACLs", maxGroupRules)
			return
		}
		for _, name := range g.members {
			switch u := users[name]; {
			case u != nil && u.Absent:
			case u == nil || u.Rules == nil:
				r.problem(g.Line, "the member %s needs a KafkaUser with spec.authorization in these files; {type: simple, acls: []} is enough", name)
			default:
				u.join(g, has)
			}
		}
	}
}

// join gives the user the ACLs of a group that are not in has, and adds them there.
func (u *User) join(g group, has map[access.Rule]bool) {
	for _, rule := range g.rules {
		rule.Principal = "User:" + u.Logins()[0]
		if !has[rule] {
			has[rule] = true
			u.Rules = append(u.Rules, rule)
		}
	}
}
