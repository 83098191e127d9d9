package links

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	// resourcesAtOnce bounds the size of a request about many topics.
	resourcesAtOnce = 2000
	// brokerTimeout is the timeout for each broker when all are queried. One that is down must not hide what the others report.
	brokerTimeout = 5 * time.Second
	// pollEvery is the interval for polling a state that has no change notification.
	pollEvery = 100 * time.Millisecond
)

// describe returns some settings of resources, or all of them. It leaves out the resources that do not exist, and topics that the client may
// not describe.
func describe(ctx context.Context, to kmsg.Requestor, kind kmsg.ConfigResourceType, names []string, keys ...string) (
	map[string]map[string]string, error) {
	all := make(map[string]map[string]string)
	for names := range slices.Chunk(names, resourcesAtOnce) {
		request := kmsg.NewPtrDescribeConfigsRequest()
		for _, name := range names {
			request.Resources = append(request.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name, ConfigNames: keys})
		}
		response, err := request.RequestWith(ctx, to)
		if err != nil {
			return nil, err
		}
		for _, r := range response.Resources {
			switch r.ErrorCode {
			case 0:
			case kerr.ResourceNotFound.Code, kerr.UnknownTopicOrPartition.Code, kerr.TopicAuthorizationFailed.Code:
				continue
			default:
				return nil, kafkaerr.Code(r.ErrorCode, r.ErrorMessage)
			}
			all[r.ResourceName] = make(map[string]string)
			for _, c := range r.Configs {
				all[r.ResourceName][c.Name] = *cmp.Or(c.Value, new(""))
			}
		}
	}
	return all, nil
}

// awaitSettings returns when the settings of the resources are as wanted on all brokers that answer. The next request may go to any of them.
func awaitSettings(ctx context.Context, client *kgo.Client, kind kmsg.ConfigResourceType, names []string,
	wanted func(map[string]string) bool, keys ...string) error {
	for {
		responses, err := queryAll(ctx, client, func(ctx context.Context, broker *kgo.Broker) (bool, error) {
			all, err := describe(ctx, broker, kind, names, keys...)
			return !slices.ContainsFunc(names, func(name string) bool { return !wanted(all[name]) }), err
		})
		if len(responses) > 0 && !slices.Contains(responses, false) {
			return nil
		}
		if len(responses) == 0 && !kafkaerr.Starting(err) {
			return err
		}
		if err := retry.Sleep(ctx, pollEvery); err != nil {
			return err
		}
	}
}

// settle gives the brokers a moment to learn of a change, so that the next request sees it. A link removes some settings by itself when it has
// acted on them, and secrets are not shown, so those are not waited for.
func settle(ctx context.Context, client *kgo.Client, c resourceChange) {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	_ = awaitSettings(ctx, client, c.ResourceType, []string{c.ResourceName}, func(has map[string]string) bool { // the change is made anyway
		return !slices.ContainsFunc(c.Configs, func(one kmsg.IncrementalAlterConfigsRequestResourceConfig) bool {
			switch {
			case one.Name == kafka.TopicLinkCut, one.Name == kafka.TopicLinkRestart, Connects(one.Name):
				return false
			case one.Value == nil:
				return has[one.Name] != "" && has[one.Name] != "false"
			}
			return has[one.Name] != *one.Value
		})
	})
}

// queryAll queries all brokers at once. It returns the responses, and the error of a broker that gave none.
func queryAll[T any](ctx context.Context, client *kgo.Client, query func(context.Context, *kgo.Broker) (T, error)) (responses []T, failure error) {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // none
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, b := range response.Brokers {
		wg.Go(func() {
			response, err := query(ctx, client.Broker(int(b.NodeID)))
			mu.Lock()
			defer mu.Unlock()
			if failure = cmp.Or(failure, err); err == nil {
				responses = append(responses, response)
			}
		})
	}
	wg.Wait()
	if len(responses) == 0 {
		return nil, cmp.Or[error](failure, kerr.BrokerNotAvailable)
	}
	return responses, failure
}

type resourceChange = kmsg.IncrementalAlterConfigsRequestResource

func change(kind kmsg.ConfigResourceType, name string, set map[string]string, unset ...string) resourceChange {
	c := resourceChange{ResourceType: kind, ResourceName: name}
	for _, key := range slices.Sorted(maps.Keys(set)) {
		c.Configs = append(c.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: new(set[key])})
	}
	for _, key := range slices.Compact(slices.Sorted(slices.Values(unset))) {
		c.Configs = append(c.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete})
	}
	return c
}

func changeTopics(topics []string, set map[string]string, unset ...string) (all []resourceChange) {
	for _, topic := range topics {
		all = append(all, change(kmsg.ConfigResourceTypeTopic, topic, set, unset...))
	}
	return all
}

// alter returns the errors of all resources.
func alter(ctx context.Context, client *kgo.Client, dryRun bool, changes ...resourceChange) error {
	var failures []error
	for changes := range slices.Chunk(changes, resourcesAtOnce) {
		request := kmsg.NewPtrIncrementalAlterConfigsRequest()
		request.Resources, request.ValidateOnly = changes, dryRun
		response, err := request.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		for _, r := range response.Resources {
			err := kafkaerr.Code(r.ErrorCode, r.ErrorMessage)
			if err != nil && r.ResourceType == kmsg.ConfigResourceTypeTopic {
				err = fmt.Errorf("topic %s: %w", r.ResourceName, err)
			}
			failures = append(failures, err)
		}
	}
	return errors.Join(failures...)
}

// call sends a request with Millrace's private tags, which kmsg carries without knowing them.
func call(ctx context.Context, to kmsg.Requestor, carrier kmsg.Request, request, response wire.Message) error {
	const version = 4 // of DescribeConfigs and DescribeLogDirs: one that has tags
	carrier.SetVersion(version)
	if err := carrier.ReadFrom(request.AppendTo(nil, version)); err != nil {
		return err
	}
	reply, err := to.Request(ctx, carrier)
	if err != nil {
		return err
	}
	if err := wire.Decode(response, reply.GetVersion(), reply.AppendTo(nil)); err != nil {
		return fmt.Errorf("the broker's response cannot be read: %w", err)
	}
	return nil
}

// report is what a broker says about a link.
type report = wire.DescribeConfigsResponseLink

// query sends a broker a question about the link. An error may come with a report.
func (l *Link) query(ctx context.Context, to kmsg.Requestor, question wire.DescribeConfigsRequestLink) (*report, error) {
	request := wire.DescribeConfigsRequest{Resources: []wire.DescribeConfigsRequestResources{
		{ResourceType: int8(kafka.ResourceLink), ResourceName: l.Name, ConfigurationKeys: []string{kafka.LinkPaused}, Link: &question},
	}}
	var response wire.DescribeConfigsResponse
	if err := call(ctx, to, kmsg.NewPtrDescribeConfigsRequest(), &request, &response); err != nil {
		return nil, err
	}
	if len(response.Results) != 1 {
		return nil, errors.New("the broker's response says nothing about the link")
	}
	r := response.Results[0]
	err := kafkaerr.Code(int16(r.ErrorCode), r.ErrorMessage)
	if err == nil && r.Link == nil {
		err = ErrUnsupported
	}
	return r.Link, err
}

// round has the coordinator of the link look at the source now: it creates copies of new topics, and commits the offsets of groups.
// Topics, if given, limits that to their groups.
func (l *Link) round(ctx context.Context, topics []string) (r *report, err error) {
	var to kmsg.Requestor = l.client
	err = kafkaerr.Settled(ctx, func() error {
		question := wire.DescribeConfigsRequestLink{Commit: true, Topics: topics}
		if r, err = l.query(ctx, to, question); errors.Is(err, kerr.NotCoordinator) && r != nil && r.Coordinator >= 0 {
			to = l.client.Broker(int(r.Coordinator))
			r, err = l.query(ctx, to, question)
		}
		return err
	})
	return r, err
}

// sourceView is what the source has now.
type sourceView struct {
	*wire.DescribeConfigsResponseSource
	topics map[string]*sourceTopic // with their partitions in order
}

type sourceTopic = wire.DescribeConfigsResponseSourceTopics

func (l *Link) describeSource(ctx context.Context, topics []string) (*sourceView, error) {
	return l.view(ctx, wire.DescribeConfigsRequestLink{Source: true, Topics: topics})
}

// describeSourceOffsets is describeSource for a topic that is being read. Together with a read, here of nothing, the view has no groups and notes.
func (l *Link) describeSourceOffsets(ctx context.Context, topic string) (*sourceView, error) {
	nothing := []wire.DescribeConfigsRequestReads{{Topic: topic, Offset: -1, Epoch: -1}}
	return l.view(ctx, wire.DescribeConfigsRequestLink{Source: true, Topics: []string{topic}, Reads: nothing})
}

func (l *Link) view(ctx context.Context, question wire.DescribeConfigsRequestLink) (*sourceView, error) {
	r, err := l.query(ctx, l.relay(), question)
	if err != nil {
		return nil, err
	}
	if r.Source == nil {
		return nil, errors.New("the broker's response says nothing about the source")
	}
	v := &sourceView{r.Source, make(map[string]*sourceTopic)}
	for i := range v.SourceTopics {
		t := &v.SourceTopics[i]
		slices.SortFunc(t.SourcePartitions, func(a, b wire.DescribeConfigsResponseSourcePartitions) int {
			return cmp.Compare(a.PartitionIndex, b.PartitionIndex)
		})
		v.topics[t.Name] = t
	}
	return v, nil
}

// note returns the first note with a prefix, or "".
func (v *sourceView) note(prefix string) string {
	for _, note := range v.Notes {
		if strings.HasPrefix(note, prefix) {
			return note
		}
	}
	return ""
}

// lacks reports whether the source has no topic of this name.
func (v *sourceView) lacks(name string) bool {
	t := v.topics[name]
	return t == nil || t.ErrorCode == kafka.UnknownTopicOrPartition
}

// topic returns a topic of which all partitions have answered.
func (v *sourceView) topic(name string) (*sourceTopic, error) {
	t := v.topics[name]
	if t == nil || t.ErrorCode == kafka.UnknownTopicOrPartition {
		return nil, refusef("the source has no topic %s", name)
	}
	if err := kafkaerr.Code(int16(t.ErrorCode), nil); err != nil {
		return nil, fmt.Errorf("topic %s at the source: %w", name, err)
	}
	for _, p := range t.SourcePartitions {
		if err := kafkaerr.Code(int16(p.ErrorCode), nil); err != nil {
			return nil, fmt.Errorf("partition %d of %s at the source: %w", p.PartitionIndex, name, err)
		}
	}
	return t, nil
}

// groupTopics returns the topics in which each group has offsets.
func (v *sourceView) groupTopics() map[string][]string {
	topics := make(map[string][]string, len(v.SourceGroups))
	for _, g := range v.SourceGroups {
		topics[g.GroupID] = g.Topics
	}
	return topics
}

// allGroupTopics is groupTopics with the share groups that the link does not copy.
func (v *sourceView) allGroupTopics() map[string][]string {
	topics := v.groupTopics()
	for _, note := range v.Notes {
		if s, is := linkproto.ParseShareOffsets(note); is && !slices.Contains(topics[s.Group], s.Topic) {
			topics[s.Group] = append(slices.Clip(topics[s.Group]), s.Topic)
		}
	}
	return topics
}

// hasAllGroups reports whether the view has every group that the source shows to the link.
func (v *sourceView) hasAllGroups() bool {
	return v.note(linkproto.GroupsUnknown) == "" && v.note(linkproto.GroupsHidden) == ""
}

// readsAtOnce is how many reads of the source a broker takes in a request.
const readsAtOnce = 64

// readSource returns a result for each read.
func (l *Link) readSource(ctx context.Context, reads ...wire.DescribeConfigsRequestReads) (all []wire.DescribeConfigsResponseReadResults, _ error) {
	for reads := range slices.Chunk(reads, readsAtOnce) {
		r, err := l.query(ctx, l.relay(), wire.DescribeConfigsRequestLink{Reads: reads})
		if err != nil {
			return nil, err
		}
		if len(r.ReadResults) != len(reads) {
			return nil, fmt.Errorf("the broker has answered %d of %d reads of the source", len(r.ReadResults), len(reads))
		}
		all = append(all, r.ReadResults...)
	}
	return all, nil
}

// withRetries repeats a request while its error is one of a leader change or an unavailable broker, for at most readTimeout.
func withRetries(ctx context.Context, request func() error) error {
	for began := time.Now(); ; {
		err := request()
		if err == nil || !kafkaerr.Starting(err) || time.Since(began) > readTimeout || retry.Sleep(ctx, 2*pollEvery) != nil {
			return err
		}
	}
}
