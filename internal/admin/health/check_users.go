package health

import (
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/rules/finding"
)

// checkUsers names the SCRAM users that only some nodes have. It compares nodes at the same metadata offset, because any other may
// merely lag.
func (l *snapshot) checkUsers(v *evaluation) {
	byOffset := map[int64][]finding.NodeReport{}
	for _, id := range slices.Sorted(maps.Keys(l.nodes)) {
		if n := l.nodes[id]; n.Users != nil {
			byOffset[n.Users.Offset] = append(byOffset[n.Users.Offset], n)
		}
	}
	differing := map[string]finding.Finding{}
	for _, offset := range slices.Sorted(maps.Keys(byOffset)) {
		nodes := byOffset[offset]
		for _, a := range nodes[1:] {
			addMissingUsers(differing, nodes[0], a)
			addMissingUsers(differing, a, nodes[0])
		}
	}
	for _, user := range slices.Sorted(maps.Keys(differing)) {
		v.steady = append(v.steady, differing[user])
	}
}

// addMissingUsers adds a finding for each user with a credential that one node has and the other lacks.
func addMissingUsers(differing map[string]finding.Finding, has, other finding.NodeReport) {
	for user, mechanisms := range has.Users.Mechanisms {
		if slices.ContainsFunc(mechanisms, func(m int8) bool { return !slices.Contains(other.Users.Mechanisms[user], m) }) {
			differing[user] = found(finding.AccessUsersDiffer, finding.Subject("user", user),
				"node %d has a SCRAM credential of the user %q that node %d lacks", has.Node, user, other.Node)
		}
	}
}
