package link

import (
	"context"
	"encoding/binary"
	"hash/fnv"
	"log/slog"
	"maps"
	"math/rand/v2"
	"sync"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// Cluster carries the requests of a link to the nodes of this cluster; the broker implements it.
type Cluster interface {
	// Decide sends a request to the active controller, and returns when this broker has the metadata of the response.
	Decide(ctx context.Context, request wire.Message) (wire.Message, error)
	// Copies asks the leaders of linked partitions for their state. It leaves out those whose leader does not answer.
	Copies(ctx context.Context, partitions []kafka.TopicPartition) map[kafka.TopicPartition]*wire.DescribeLogDirsResponseLink
	// Commit sends offsets to the coordinator of their group.
	Commit(ctx context.Context, request *wire.OffsetCommitRequest) (*wire.OffsetCommitResponse, error)
	// Offsets asks the coordinator of a group for all its committed offsets.
	Offsets(ctx context.Context, group string) (*wire.OffsetFetchResponseGroups, error)
	// StartOffsets asks the coordinator of a share group for all its start offsets.
	StartOffsets(ctx context.Context, group string) (*wire.DescribeShareGroupOffsetsResponseGroups, error)
	// SetStartOffsets sets start offsets of a share group, and returns the first error. A group with members keeps its offsets.
	SetStartOffsets(ctx context.Context, request *wire.AlterShareGroupOffsetsRequest) error
}

// Options has the dependencies and settings of a Manager.
type Options struct {
	NodeID    int32
	ClusterID string
	// Image returns the newest metadata, which is never older than that of the replicas.
	Image   func() *metadata.Image
	Cluster Cluster
	// Keys are all settings of links, and TopicKeys those of topics. Defaults returns the layers that give a topic its defaults.
	Keys, TopicKeys *config.Table
	Defaults        func(*metadata.Image) []config.Layer
	Confinement     Confinement
	// Network reaches sources; nil is TCP.
	Network peer.Network
	// Lend provides the memory for fetched records. It may be nil.
	Lend peer.Lender
	Log  *slog.Logger
}

// Manager has this broker's connections to the sources of all links, and runs the links that it coordinates. It implements
// replica.Sources.
type Manager struct {
	o       Options
	writers writers
	wg      sync.WaitGroup

	mu      sync.Mutex
	closed  bool
	sources map[string]*connected
	runners map[string]*runner
}

// connected is the connections to a source cluster, and the last metadata image in which its settings were current.
type connected struct {
	*source
	image *metadata.Image
}

// New makes a manager. It does nothing until an image has a link.
func New(o Options) *Manager {
	return &Manager{o: o, sources: make(map[string]*connected), runners: make(map[string]*runner)}
}

// Coordinator returns the broker that coordinates a link, NoNode if none is active. It is the active broker with the highest hash of its id and
// the link's name, so a broker that joins or leaves moves only its own links.
func Coordinator(image *metadata.Image, link string) int32 {
	best, highest := kafka.NoNode, uint64(0)
	hash := fnv.New64a()
	hash.Write([]byte(link))
	name := binary.BigEndian.Uint64(hash.Sum(nil))
	for b := range image.Brokers() {
		weight := rand.NewPCG(name, uint64(b.ID)).Uint64()
		if !b.Fenced && !b.InControlledShutdown && weight >= highest {
			best, highest = b.ID, weight
		}
	}
	return best
}

// Publish takes a new image: it starts and stops rounds, and closes the connections of deleted links.
func (m *Manager) Publish(image *metadata.Image, delta *metadata.Delta) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return
	}
	for name, s := range m.sources {
		if image.Link(name) == nil && m.o.Image().Link(name) == nil {
			delete(m.sources, name)
			m.wg.Go(s.pool.Close)
		}
	}
	for name, r := range m.runners {
		if image.Link(name) == nil || Coordinator(image, name) != m.o.NodeID {
			delete(m.runners, name)
			r.stop()
		}
	}
	for changed := range delta.ChangedConfigs() {
		name := ""
		switch changed.Type {
		case kafka.ResourceLink:
			name = changed.Name
		case kafka.ResourceTopic:
			name = image.LinkOf(changed.Name)
		}
		if r := m.runners[name]; r != nil {
			select {
			case r.wake <- struct{}{}:
			default:
			}
		}
	}
	for name := range image.ConfigResources(kafka.ResourceLink) {
		if m.runners[name] == nil && Coordinator(image, name) == m.o.NodeID {
			m.start(name)
		}
	}
}

// start begins the rounds of a link. The lock is held.
func (m *Manager) start(name string) {
	ctx, stop := context.WithCancel(context.Background())
	r := &runner{m: m, name: name, log: m.o.Log.With("link", name), stop: stop, wake: make(chan struct{}, 1), turn: make(chan struct{}, 1),
		descent: make(descent)}
	r.report.Store(&Report{})
	m.runners[name] = r
	m.wg.Go(func() { r.run(ctx) })
}

// Close ends the rounds and the connections, and waits for them.
func (m *Manager) Close() {
	m.mu.Lock()
	m.closed = true
	for _, r := range m.runners {
		r.stop()
	}
	for _, s := range m.sources {
		m.wg.Go(s.pool.Close)
	}
	m.runners, m.sources = nil, nil
	m.mu.Unlock()
	m.wg.Wait()
}

// source returns the connections of a link, new ones if its settings have changed.
func (m *Manager) source(name string) (*source, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	image, known := m.o.Image(), m.sources[name]
	switch {
	case m.closed:
		return nil, kafka.BrokerNotAvailable.Errorf("the broker is stopping")
	case known != nil && known.image == image:
		return known.source, nil
	case image.Link(name) == nil:
		return nil, kafka.ResourceNotFound.Errorf("there is no link %q", name)
	}
	connection := connectionOf(m.o.Keys, image.Link(name))
	if known != nil {
		if maps.Equal(connection, known.settings) {
			known.image = image
			return known.source, nil
		}
		delete(m.sources, name)
		m.wg.Go(known.pool.Close)
	}
	s, err := newSource(&m.o, name, connection)
	if err != nil {
		return nil, err
	}
	m.sources[name] = &connected{s, image}
	return s, nil
}

// Metadata implements replica.Sources.
func (m *Manager) Metadata(ctx context.Context, link string, topics []string) (*wire.MetadataResponse, error) {
	s, err := m.source(link)
	if err != nil {
		return nil, err
	}
	response, _, err := s.metadata(ctx, peer.Requests, append([]string{}, topics...))
	if err == nil {
		s.aliases.learn(m.o.Image(), link, response)
	}
	return response, err
}

// Call implements replica.Sources.
func (m *Manager) Call(ctx context.Context, link string, node int32, lane int, request wire.Message) (wire.Message, error) {
	s, err := m.source(link)
	if err != nil {
		return nil, err
	}
	ctx, end := s.whileListed(ctx, node, request)
	defer end()
	response, err := s.pool.Call(ctx, node, peer.Fetching+peer.Lane(lane), s.workable(s.aliases.outgoing(request)))
	s.aliases.incoming(response)
	return response, err
}

// Borrow implements replica.Sources.
func (m *Manager) Borrow(ctx context.Context, link string, node int32, lane int, request wire.Message) (wire.Message, func(), error) {
	s, err := m.source(link)
	if err != nil {
		return nil, nil, err
	}
	ctx, end := s.whileListed(ctx, node, request)
	defer end()
	response, release, err := s.pool.Borrow(ctx, node, peer.Fetching+peer.Lane(lane), s.workable(s.aliases.outgoing(request)))
	s.aliases.incoming(response)
	return response, release, err
}

// Reports returns the last reports of the links that this broker coordinates.
func (m *Manager) Reports() map[string]*Report {
	m.mu.Lock()
	defer m.mu.Unlock()
	reports := make(map[string]*Report, len(m.runners))
	for name, r := range m.runners {
		reports[name] = r.report.Load()
	}
	return reports
}

// Commit runs a round that begins now, for some topics or for all, and sends every offset again. It is the last step before a promotion.
func (m *Manager) Commit(ctx context.Context, link string, topics []string) (*Report, error) {
	m.mu.Lock()
	r := m.runners[link]
	m.mu.Unlock()
	if r == nil {
		return nil, kafka.NotCoordinator.Errorf("broker %d does not coordinate the link %s", m.o.NodeID, link)
	}
	if len(topics) == 0 {
		topics = nil
	}
	report, _ := r.round(ctx, topics, true)
	if topics == nil && report.Problem == "" { // the caller's next status must not show an older round
		r.publish(report)
	}
	return report, nil
}
