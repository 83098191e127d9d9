package replica

import (
	"context"
	"errors"
	"sync"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quota"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
)

// A cluster link replicates topics from another cluster, the source, and keeps their offsets and leader epochs. The leader of such a
// "linked partition" accepts no writes, and fetches from the source as a consumer instead. This file has the state that all
// partitions of one link share: the fetchers, the rate limit, and the connections to the source. link_leader.go has the state of a
// single partition.

// Sources sends requests to the source clusters of links. Its methods may block until ctx ends.
type Sources interface {
	// Metadata asks any broker of a link's source about topics, without creating them. It remembers the brokers' addresses for Call.
	Metadata(ctx context.Context, link string, topics []string) (*wire.MetadataResponse, error)
	// Call sends a request to a broker of the source, in the highest version that both sides support. Each value of lane selects a
	// separate connection.
	Call(ctx context.Context, link string, node int32, lane int, request wire.Message) (wire.Message, error)
	// Borrow is Call for a response whose records are valid until release is called.
	Borrow(ctx context.Context, link string, node int32, lane int, request wire.Message) (response wire.Message, release func(), err error)
}

// ErrLinked refuses a write to a linked partition. Clients retry this error, so they continue once `millrace link promote` has ended
// the replication and made the topic writable.
var ErrLinked = kafka.NotLeaderOrFollower.Errorf("the topic is a copy of a topic in another cluster, and read-only until `millrace link promote`")

// linkSettings are the settings of a topic that say how it is linked.
type linkSettings struct {
	name          string // the name of the link; "" if the topic is not linked
	paused        bool
	truncateLimit int64 // link.cut: how many records a partition may truncate to agree with its source
}

// parseLinkSettings reads the link settings from a topic's configuration overrides. The controller has already validated them.
func parseLinkSettings(own map[string]string) linkSettings {
	if own[kafka.TopicLink] == "" {
		return linkSettings{}
	}
	paused, _ := config.ParseBool(own[kafka.LinkPaused])
	truncateLimit, _ := config.ParseInt64(own[kafka.TopicLinkCut])
	return linkSettings{name: own[kafka.TopicLink], paused: paused, truncateLimit: truncateLimit}
}

// linkSet has the links from which partitions on this node have replicated since it started.
type linkSet struct {
	sources Sources
	rate    func(image *metadata.Image, link string) int64
	// controllerRequests queues the partitions that need a change from the controller (linklead.StepAlterPartition).
	controllerRequests batcher[*linkAction]
	// saves queues the partitions whose progress must be stored in the metadata (linklead.Leader.ProposeSave).
	saves batcher[*linkAction]

	mu       sync.Mutex // guards the fields below, and is never held during I/O
	all      map[string]*link
	fetchers int // the present value of num.replica.fetchers
	closed   bool
}

// link is the state that the partitions which replicate from one source cluster share. It implements fetcher.Peers for its fetchers.
type link struct {
	manager  *Manager
	name     string
	fetchers *fetcher.Pool
	throttle quota.Throttle
	// lookups queues the partitions that need to find their leader in the source cluster (link_lookup.go).
	lookups batcher[*linkAction]

	mu            sync.Mutex // guards the fields below; it may be taken while a linkLeader's mu is held
	activeFetches map[kafka.TopicIDPartition]*sourceFetch
	unreachable   bool // the last Metadata request to the source has failed
}

// link returns the link with that name, and creates it on first use. It returns nil if the node is stopping or has no
// Options.Sources.
func (m *Manager) link(name string) *link {
	all := &m.links
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.closed || all.sources == nil {
		return nil
	}
	k := all.all[name]
	if k != nil {
		return k
	}
	k = &link{manager: m, name: name, activeFetches: map[kafka.TopicIDPartition]*sourceFetch{}}
	k.lookups.init(m, k.lookupLeaders)
	k.fetchers = fetcher.New(fetcher.Options{
		Peers: k, Consumer: true, Config: m.broker.Fetcher, Directories: len(m.dirs), Throttle: &k.throttle,
		TopicName: m.TopicNameByID, Now: m.now, After: m.runAfter,
	})
	if m.simulation != nil {
		k.fetchers.Manual(m.scheduleOpening)
	}
	k.fetchers.Resize(all.fetchers)
	k.setRate(m.image.Load())
	if all.all == nil {
		all.all = map[string]*link{}
	}
	all.all[name] = k
	return k
}

// setRates adopts the link.rate of every link in an image.
func (all *linkSet) setRates(image *metadata.Image) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, k := range all.all {
		k.setRate(image)
	}
}

func (k *link) setRate(image *metadata.Image) {
	rate := int64(0)
	if of := k.manager.links.rate; of != nil {
		rate = of(image, k.name)
	}
	if rate <= 0 {
		rate = NoRate
	}
	k.throttle.SetRate(rate)
}

// close stops all fetchers and waits for them.
func (all *linkSet) close() {
	all.mu.Lock()
	all.closed = true
	all.mu.Unlock()
	for _, k := range all.all {
		k.fetchers.Close()
	}
}

// lookupLane selects the connection to a source broker for all requests except those of the fetchers, whose connections may be
// blocked by waiting fetches.
const lookupLane = 0

// call sends a request to a broker of the source.
func call[Response wire.Message](ctx context.Context, k *link, node int32, request wire.Message) (response Response, err error) {
	m, err := k.manager.links.sources.Call(ctx, k.name, node, lookupLane, request)
	if err != nil {
		return response, err
	}
	return m.(Response), nil
}

// Fetch implements fetcher.Peers. If the source broker fails, the partitions that fetch from it look up their leaders again.
func (k *link) Fetch(ctx context.Context, node int32, number, lane int, request *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	k.raisePartitionLimits(request)
	m, release, err := k.manager.links.sources.Borrow(ctx, k.name, node, lookupLane+1+2*number+lane, request)
	if err != nil {
		if !errors.Is(ctx.Err(), context.Canceled) {
			k.detachBroker(node, err)
		}
		return nil, nil, err
	}
	response := m.(*wire.FetchResponse)
	switch response.ErrorCode {
	case kafka.None, kafka.FetchSessionIDNotFound, kafka.InvalidFetchSessionEpoch, kafka.FetchSessionTopicIDError:
	default:
		k.detachBroker(node, response.ErrorCode)
	}
	for i := range response.Responses {
		if t := &response.Responses[i]; t.TopicID.IsZero() { // before version 13, topics have names only
			if ours := k.manager.topics.byName(t.Topic); ours != nil {
				t.TopicID = ours.id
			}
		}
	}
	return response, release, nil
}

// raisePartitionLimits raises each partition's byte limit in a fetch request, so that one partition can fill the response. That
// matters with a distant source, because a partition gets only one response for each round trip. The partitions take turns at being
// first.
//
// With a rate limit, a partition's limit grows only to what the rate allows in a quarter of a second. It also grows only to what is
// left of maxUncommittedBytes. A partition that has fetched that much beyond its high watermark pauses after each response so that
// its followers can catch up, and large responses would defeat that pause.
func (k *link) raisePartitionLimits(request *wire.FetchRequest) {
	share := min(int64(request.MaxBytes), k.throttle.Rate()/4)
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, t := range request.Topics {
		for i, p := range t.Partitions {
			if a := k.activeFetches[kafka.TopicIDPartition{TopicID: t.TopicID, Partition: p.Partition}]; a != nil {
				t.Partitions[i].PartitionMaxBytes = int32(max(int64(p.PartitionMaxBytes), min(share, maxUncommittedBytes-a.lastUncommittedBytes.Load())))
			}
		}
	}
}

// detachBroker stops the partitions that fetch from a failed broker of the source. Each then looks up its leader again after a pause.
func (k *link) detachBroker(node int32, err error) {
	var lost []*sourceFetch
	k.mu.Lock()
	for _, key := range sortedKeys(k.activeFetches) {
		if a := k.activeFetches[key]; a.node == node {
			lost = append(lost, a)
		}
	}
	k.mu.Unlock()
	stop := linklead.WaitsFor("broker %d of the source does not answer: %v", node, err)
	for _, a := range lost {
		a.leader.fail(a.attempt, linklead.StepFollow, stop)
	}
}

// logReachability logs when the source cluster stops responding, and when it responds again. err is the result of a Metadata request.
func (k *link) logReachability(err error) {
	k.mu.Lock()
	was := k.unreachable
	k.unreachable = err != nil
	k.mu.Unlock()
	switch m := k.manager; {
	case m.ctx.Err() != nil:
	case err != nil && !was:
		// Verdict: harmless.
		m.log.Warn("the source cluster of a link is unreachable, so replication of its topics is stalled; check the source cluster and "+
			"the network, and see `millrace link status`", "link", k.name, "err", err)
	case err == nil && was:
		m.log.Info("the source cluster of a link is reachable again", "link", k.name)
	}
}
