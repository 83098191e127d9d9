// Package groups reads groups of every type from a cluster: their list, their members, their offsets and their lag.
//
// Each step takes many groups and sends one request to each coordinator. A step stores its error in the group that it concerns, so a
// coordinator that is down does not hide the groups of the others. All steps retry while a coordinator loads its groups.
package groups

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
)

// The types of groups.
const (
	Classic  = "classic"
	Consumer = "consumer" // KIP-848
	Share    = "share"    // KIP-932
	Streams  = "streams"  // KIP-1071
)

// Group is what the steps have read about one group. A caller that knows the name and the type can skip List.
type Group struct {
	// Set by List.
	Name, Type, State string
	Protocol          string // the protocol type: consumer, connect or another; "" in a group that only stores offsets
	Untyped           bool   // the broker is older than group types, so the group is classic
	Coordinator       kgo.BrokerMetadata

	// Set by Describe.
	Err                    error
	Assignor               string
	Epoch, AssignmentEpoch *int32   // nil in a classic group
	Members                []Member // in the coordinator's order
	Internal               []string // the repartition and changelog topics of a streams group

	// Set by FetchOffsets.
	OffsetsErr error
	Offsets    map[kafka.TopicPartition]Offset

	Assessment *Finding // see FetchAssessments
}

// OfConsumers reports whether the group belongs to plain consumers, of either protocol, or only stores their offsets.
func (g *Group) OfConsumers() bool {
	return g.Type != Share && g.Type != Streams && (g.Protocol == "consumer" || g.Protocol == "")
}

// List returns the groups of some types and states, sorted by name; nil means any. Old brokers ignore these filters.
func List(ctx context.Context, client *kgo.Client, types, states []string) (all []*Group, err error) {
	request := kmsg.NewPtrListGroupsRequest()
	request.TypesFilter, request.StatesFilter = types, states
	err = kafkaerr.Settled(ctx, func() error {
		all = nil
		var refused error
		err := eachShard(ctx, client, request, func(r *kmsg.ListGroupsResponse, broker kgo.BrokerMetadata) {
			refused = cmp.Or(refused, kafkaerr.Code(r.ErrorCode, nil))
			for _, g := range r.Groups {
				all = append(all, &Group{Name: g.Group, Type: cmp.Or(strings.ToLower(g.GroupType), Classic), Untyped: g.GroupType == "",
					State: g.GroupState, Protocol: g.ProtocolType, Coordinator: broker})
			}
		})
		return cmp.Or(err, refused)
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(all, func(a, b *Group) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// Find returns a group from a list that is sorted by name, or nil.
func Find(all []*Group, name string) *Group {
	if i, found := slices.BinarySearchFunc(all, name, func(g *Group, name string) int { return strings.Compare(g.Name, name) }); found {
		return all[i]
	}
	return nil
}

// eachShard sends a request to the brokers that it concerns and passes on their responses. It returns the error of a broker that sent none.
func eachShard[R kmsg.Response](ctx context.Context, client *kgo.Client, request kmsg.Request, each func(R, kgo.BrokerMetadata)) (err error) {
	for _, shard := range client.RequestSharded(ctx, request) {
		if err = cmp.Or(err, shard.Err); shard.Err == nil {
			each(shard.Resp.(R), shard.Meta)
		}
	}
	return err
}
