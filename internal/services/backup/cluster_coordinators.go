package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/backupproto"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// probePrefix is the prefix of the group ids and transactional ids with which the backup probes coordinators. No application uses them.
const probePrefix = "millrace-backup-probe"

// probeIDs returns an id that maps to each partition of __consumer_offsets or __transaction_state. Kafka maps an id by its Java hash code.
func probeIDs(partitions int) []string {
	ids := make([]string, partitions)
	for n, left := 0, partitions; left > 0; n++ {
		id, hash := probePrefix+"-"+strconv.Itoa(n), int32(0)
		for _, r := range id {
			hash = 31*hash + r
		}
		if i := int(max(hash, -hash)&math.MaxInt32) % partitions; ids[i] == "" {
			ids[i], left = id, left-1
		}
	}
	return ids
}

// shown returns the resource name that an ACL must have to cover an id, for error messages.
func shown(id string) string {
	if strings.HasPrefix(id, probePrefix) {
		return "*"
	}
	return id
}

// maxGoneGroups is the slack of forgetGoneGroups: groupClient is replaced once its deleted groups outnumber the existing ones by more than
// this.
const maxGoneGroups = 100

// forgetGoneGroups replaces groupClient if most of its groups no longer exist.
func (c *cluster) forgetGoneGroups() {
	if len(c.requested) <= 2*c.listed+maxGoneGroups {
		return
	}
	if next, err := transport.NewClient(c.client.Opts()...); err == nil { // connect has checked the options
		c.groupClient.Close()
		c.groupClient, c.requested = next, map[string]bool{}
	}
}

// probe asks only coordinators whose topic exists, because the request would create it.
func (c *cluster) probe(ctx context.Context, v *view, transactionalIDs []string) error {
	c.forgetGoneGroups() // here, so that the probe opens the new connections, and not a request during the hold
	if _, err := c.committedOffsets(ctx, v, probeIDs(len(v.groupCoordinators)), false); err != nil || len(v.txnCoordinators) == 0 {
		return err
	}
	const right = "DESCRIBE on the transactional id"
	request := kmsg.NewPtrDescribeTransactionsRequest()
	request.TransactionalIDs = append(probeIDs(len(v.txnCoordinators)), transactionalIDs...)
	responses := 0
	for _, shard := range c.client.RequestSharded(ctx, request) {
		if kafkaerr.Unsupported(shard.Err) {
			return errNoLists
		} else if shard.Err != nil {
			return needing(shard.Err, right, shown(shard.Req.(*kmsg.DescribeTransactionsRequest).TransactionalIDs[0]))
		}
		for _, t := range shard.Resp.(*kmsg.DescribeTransactionsResponse).TransactionStates {
			responses++
			if t.ErrorCode != 0 && t.ErrorCode != kerr.TransactionalIDNotFound.Code {
				return refusal(t.ErrorCode, right, shown(t.TransactionalID))
			}
		}
	}
	if responses < len(request.TransactionalIDs) {
		return errMoved
	}
	return nil
}

func listCommitting(v *view) *kmsg.ListTransactionsRequest {
	request := kmsg.NewPtrListTransactionsRequest()
	if len(v.txnCoordinators) > 0 { // otherwise the source is not Kafka, or has no transaction in any state
		request.StateFilters = []string{"PrepareCommit"}
	}
	return request
}

func (c *cluster) hold(ctx context.Context, v *view, action backupproto.Action) backupproto.Outcome {
	request := func(int32) kmsg.Request {
		r := listCommitting(v)
		r.UnknownTags.Set(backupproto.Tag, action.Bytes())
		return r
	}
	brokers, worst, known := v.brokers, backupproto.Unsupported, true
	if action == backupproto.Release { // another broker may hold for another backup
		brokers, c.holding = c.holding, nil
	}
	requestEach(ctx, c, brokers, request, func(broker int32, response *kmsg.ListTransactionsResponse, err error) {
		if err != nil {
			return
		}
		outcome := backupproto.OutcomeOf(tagOf(&response.UnknownTags, backupproto.Tag))
		worst, known = max(worst, outcome), known && outcome != backupproto.Unsupported
		if action == backupproto.Hold && outcome == backupproto.Held {
			c.holding = append(c.holding, broker)
		}
	})
	if !known {
		return backupproto.Unsupported
	}
	return worst
}

func (c *cluster) committing(ctx context.Context, v *view) (failure error) {
	request := func(int32) kmsg.Request { return listCommitting(v) }
	requestEach(ctx, c, v.brokers, request, func(_ int32, response *kmsg.ListTransactionsResponse, err error) {
		switch {
		case kafkaerr.Unsupported(err), err == nil && len(response.UnknownStateFilters) > 0:
			err = errNoLists
		case err == nil && len(response.TransactionStates) > 0:
			err = errCommitting
		case err == nil:
			err = kafkaerr.Code(response.ErrorCode, nil)
		}
		failure = cmp.Or(failure, err)
	})
	return failure
}

func (c *cluster) groups(ctx context.Context, v *view, known []format.Group, stable bool) (_ []format.Group, failure error) {
	share := make(map[string]bool, len(known))
	for _, g := range known { // a list omits the groups of a coordinator that moves
		share[g.Name] = g.Share
	}
	request := func(int32) kmsg.Request { return kmsg.NewPtrListGroupsRequest() }
	requestEach(ctx, c, v.brokers, request, func(_ int32, response *kmsg.ListGroupsResponse, err error) {
		failure = cmp.Or(failure, err)
		if err == nil {
			failure = cmp.Or(failure, kafkaerr.Code(response.ErrorCode, nil))
			for _, g := range response.Groups {
				share[g.Group] = strings.EqualFold(g.GroupType, "share")
			}
		}
	})
	if failure != nil {
		return nil, fmt.Errorf("list the groups: %w", failure)
	}
	names := map[bool][]string{}
	for _, name := range slices.Sorted(maps.Keys(share)) {
		names[share[name]] = append(names[share[name]], name)
		c.requested[name] = true
	}
	c.listed = len(share)
	all, err := c.committedOffsets(ctx, v, names[false], stable)
	shared, shareErr := c.shareOffsets(ctx, v, names[true], known)
	all = slices.DeleteFunc(append(all, shared...), func(g format.Group) bool { return len(g.Offsets) == 0 })
	slices.SortFunc(all, func(a, b format.Group) int { return cmp.Compare(a.Name, b.Name) })
	for _, g := range all {
		slices.SortFunc(g.Offsets, func(a, b format.Offset) int {
			return cmp.Or(cmp.Compare(a.Topic, b.Topic), int(a.Partition-b.Partition))
		})
	}
	return all, cmp.Or(err, shareErr)
}

// groupError returns nil for a group that no longer exists.
func groupError(err error, group string) error {
	switch code, _ := errors.AsType[*kerr.Error](err); {
	case err == nil, code == kerr.GroupIDNotFound:
		return nil
	case code == kerr.UnstableOffsetCommit:
		return errUnstable
	}
	return needing(fmt.Errorf("the offsets of the group %s: %w", group, kafkaerr.Explain(err)), "DESCRIBE on the group", shown(group))
}

func (c *cluster) committedOffsets(ctx context.Context, v *view, names []string, stable bool) (all []format.Group, failure error) {
	if len(names) == 0 {
		return nil, nil
	}
	request := kmsg.NewPtrOffsetFetchRequest()
	request.RequireStable = stable
	for _, name := range names {
		request.Groups = append(request.Groups, kmsg.OffsetFetchRequestGroup{Group: name, MemberEpoch: -1})
	}
	for _, shard := range c.groupClient.RequestSharded(ctx, request) {
		if shard.Err != nil {
			requested := shard.Req.(*kmsg.OffsetFetchRequest)
			name := requested.Group
			if len(requested.Groups) > 0 {
				name = requested.Groups[0].Group
			}
			failure = cmp.Or(failure, groupError(shard.Err, name))
			continue
		}
		for _, response := range shard.Resp.(*kmsg.OffsetFetchResponse).Groups {
			g, code := format.Group{Name: response.Group}, response.ErrorCode
			for _, t := range response.Topics {
				if _, copied := v.topics[t.Topic]; !copied && t.Topic != "" { // the client reports an id that it cannot name
					continue
				}
				for _, p := range t.Partitions {
					code = cmp.Or(code, p.ErrorCode)
					if p.ErrorCode == 0 && p.Offset >= 0 {
						g.Offsets = append(g.Offsets, format.Offset{Topic: t.Topic, Partition: p.Partition, Offset: p.Offset,
							LeaderEpoch: p.LeaderEpoch, Metadata: *cmp.Or(p.Metadata, new(""))})
					}
				}
			}
			all, failure = append(all, g), cmp.Or(failure, groupError(kerr.ErrorForCode(code), g.Name))
		}
	}
	return all, failure
}

// shareOffsets returns the start offsets of share groups. While a share coordinator is unavailable, brokers list its partitions with
// neither an offset nor an error. Those keep their known offsets, because a group that is restored without any would skip its backlog.
func (c *cluster) shareOffsets(ctx context.Context, v *view, names []string, known []format.Group) (all []format.Group, failure error) {
	if len(names) == 0 {
		return nil, nil
	}
	request := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	for _, name := range names {
		request.Groups = append(request.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: name})
	}
	for _, shard := range c.groupClient.RequestSharded(ctx, request) {
		if shard.Err != nil {
			failure = cmp.Or(failure, groupError(shard.Err, shard.Req.(*kmsg.DescribeShareGroupOffsetsRequest).Groups[0].GroupID))
			continue
		}
		for _, response := range shard.Resp.(*kmsg.DescribeShareGroupOffsetsResponse).Groups {
			g, code := format.Group{Name: response.GroupID, Share: true}, response.ErrorCode
			last := knownShareOffsets(known, g.Name)
			for _, t := range response.Topics {
				if _, copied := v.topics[t.Topic]; !copied {
					continue
				}
				for _, p := range t.Partitions {
					code = cmp.Or(code, p.ErrorCode)
					if p.ErrorCode == 0 && p.StartOffset >= 0 {
						g.Offsets = append(g.Offsets,
							format.Offset{Topic: t.Topic, Partition: p.Partition, Offset: p.StartOffset, LeaderEpoch: p.LeaderEpoch})
					} else if o, has := last[kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}]; has {
						g.Offsets = append(g.Offsets, o)
					}
				}
			}
			all, failure = append(all, g), cmp.Or(failure, groupError(kerr.ErrorForCode(code), g.Name))
		}
	}
	return all, failure
}

func knownShareOffsets(known []format.Group, name string) map[kafka.TopicPartition]format.Offset {
	offsets := map[kafka.TopicPartition]format.Offset{}
	if i := slices.IndexFunc(known, func(g format.Group) bool { return g.Share && g.Name == name }); i >= 0 {
		for _, o := range known[i].Offsets {
			offsets[kafka.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = o
		}
	}
	return offsets
}
