package classic

import (
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Describe returns the group and its members. Their metadata depends on the protocol, which is certain only in a stable group. Their
// last assignment is also returned during a rebalance, until a new assignment begins.
func (g *Group) Describe() wire.DescribeGroupsResponseGroups {
	one := wire.NewDescribeGroupsResponseGroups()
	one.GroupID, one.GroupState, one.ProtocolType = g.id, g.state.String(), g.protocolType
	for _, m := range g.members {
		member := wire.DescribeGroupsResponseMembers{MemberID: m.id, GroupInstanceID: m.instance, ClientID: m.clientID, ClientHost: m.host}
		if !g.calledOff {
			member.MemberAssignment = m.assignment
		}
		if g.state == Stable {
			member.MemberMetadata = m.metadata(g.protocol)
		}
		one.Members = append(one.Members, member)
	}
	if g.state == Stable {
		one.ProtocolData = g.protocol
	}
	return one
}
