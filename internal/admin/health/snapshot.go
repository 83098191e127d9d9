package health

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// snapshot is what a cluster has answered at one moment.
type snapshot struct {
	at        time.Time // when it began
	source    kmsg.Requestor
	meta      kadm.Metadata
	brokers   []*visit // those that the metadata lists, by id
	status    *Status  // nil for old brokers
	statusErr error

	nodes map[int32]finding.NodeReport
	mutes []finding.Mute

	topics  topicCheck
	letters topicCheck

	// These two are read only if a partition lacks replicas. Each needs its own permission, and is empty without it.
	moving    map[kafka.TopicPartition]moves.Reassignment
	minInSync map[string]int

	// These two are read only from a cluster that works.
	balancer *moves.Status
	versions map[int32]string
}

// visit is what one broker has answered at its advertised address.
type visit struct {
	id      int32
	address string
	probe   *probe
	away    error // why it was not reached; the fields below are empty then
	took    time.Duration
	chain   []*x509.Certificate

	response    finding.Response
	responseErr error
	settings    configs.Entries
	settingsErr error
}

// Request implements kmsg.Requestor. It does not wait again for a broker that was not reached.
func (v *visit) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	if v.away != nil {
		return nil, v.away
	}
	return v.probe.Request(ctx, request)
}

// reached returns the brokers that have answered.
func (l *snapshot) reached() []*visit {
	return slices.DeleteFunc(slices.Clone(l.brokers), func(v *visit) bool { return v.away != nil })
}

// quorate reports whether a request would reach an active controller.
func (l *snapshot) quorate() bool {
	return l.status != nil && l.status.Leader >= 0 && l.status.Stale == ""
}

// controllerReported reports whether the active controller has given its findings.
func (l *snapshot) controllerReported() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(l.nodes)), func(n finding.NodeReport) bool { return n.Active })
}

// reporting reports whether some node has given findings, and no broker lacks them.
func (l *snapshot) reporting() bool {
	return len(l.nodes) > 0 && !slices.ContainsFunc(l.brokers, func(v *visit) bool { return errors.Is(v.responseErr, errNoFindings) })
}

// takeSnapshot queries the cluster once. It fails only if no broker gives metadata.
func (e *Examiner) takeSnapshot(ctx context.Context) (*snapshot, error) {
	l := &snapshot{at: time.Now(), nodes: make(map[int32]finding.NodeReport)}
	if err := e.readMetadata(ctx, l); err != nil {
		return nil, err
	}
	var wg sync.WaitGroup
	for _, b := range l.meta.Brokers {
		v := &visit{id: b.NodeID, address: net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))}
		l.brokers = append(l.brokers, v)
		if v.probe, v.away = e.probe(v.address); v.away == nil {
			wg.Go(func() { v.query(ctx, l.meta.Cluster, e.timeout) })
		}
	}
	wg.Wait()
	l.status, l.statusErr = read(ctx, l.source, l.broker, l.meta, e.timeout)
	e.collect(ctx, l)
	e.explainReplicas(ctx, l)
	e.readBalancer(ctx, l)
	l.topics = e.checkTopics(ctx, l)
	l.letters = e.checkLetters(ctx, l)
	e.closeProbesBut(l)
	e.last = l
	return l, ctx.Err()
}

// broker returns the way to a broker. One that has joined since the metadata was read has no visit.
func (l *snapshot) broker(id int32) kmsg.Requestor {
	if i := slices.IndexFunc(l.brokers, func(v *visit) bool { return v.id == id }); i >= 0 {
		return l.brokers[i]
	}
	return nil
}

// metadataTime bounds the request for the metadata of all topics.
const metadataTime = 20 * time.Second

// readMetadata asks the brokers that the last snapshot has reached in turn, and else a bootstrap server. It never leaves the choice to
// the client, which could ask at an advertised address that is the fault.
func (e *Examiner) readMetadata(ctx context.Context, l *snapshot) (err error) {
	ctx, cancel := context.WithTimeout(ctx, metadataTime)
	defer cancel()
	var known []*visit
	if e.last != nil {
		known = e.last.reached()
	}
	e.turn++
	for i := range min(len(known), 2) {
		l.source = known[(e.turn+i)%len(known)]
		bounded, cancel := context.WithTimeout(ctx, e.timeout)
		l.meta, err = Metadata(bounded, l.source)
		cancel()
		if err == nil && l.meta.Cluster == e.last.meta.Cluster {
			return nil
		}
	}
	seed, err := firstToRespond(ctx, e.client.SeedBrokers())
	if err != nil {
		var none error
		if seed, none = firstToRespond(ctx, e.client.DiscoveredBrokers()); none != nil {
			return err
		}
	}
	l.source = seed
	l.meta, err = Metadata(ctx, seed)
	return err
}

// query reaches the broker, and reads its findings and its settings.
func (v *visit) query(ctx context.Context, cluster string, timeout time.Duration) {
	began := time.Now()
	reaching, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if v.away = v.probe.reach(reaching, cluster); v.away != nil {
		return
	}
	v.took = time.Since(began)
	if chain := v.probe.chain.Load(); chain != nil {
		v.chain = *chain
	}
	reading, cancel := context.WithTimeout(ctx, 2*timeout)
	defer cancel()
	v.settings, v.settingsErr = configs.Query{Kind: configs.Broker, Keys: checkedSettings}.Of(reading, v, strconv.Itoa(int(v.id)))
	if keys := clientAuthKeys(v.settings); len(keys) > 0 {
		more, _ := configs.Query{Kind: configs.Broker, Keys: keys}.Of(reading, v, strconv.Itoa(int(v.id))) // without them, nothing is claimed
		v.settings = append(v.settings, more...)
	}
	v.response, v.responseErr = requestFindings(reading, v, cluster, finding.QueryNode)
}

// fencedTime is how long a fenced broker has to give its findings. It is most likely down, which has a finding of its own.
const fencedTime = 2 * time.Second

// collect gathers the findings of the brokers, and asks for those of the nodes that the metadata does not list.
func (e *Examiner) collect(ctx context.Context, l *snapshot) {
	relay := l.source
	for _, v := range l.reached() {
		if v.responseErr == nil {
			l.add(v.response)
			relay = v
		}
	}
	if l.status == nil {
		return
	}
	var (
		wg        sync.WaitGroup
		responses = make([]finding.Response, len(l.status.Nodes)+1)
		missing   bool
	)
	query := func(i int, broker kmsg.Requestor, question finding.Question, timeout time.Duration) {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			responses[i], _ = requestFindings(ctx, broker, l.meta.Cluster, question) // checkSilence names the nodes that remain missing
		})
	}
	for i, n := range l.status.Nodes {
		if _, has := l.nodes[n.ID]; has {
			continue
		}
		missing = true
		if n.State != Fenced {
			continue
		}
		if p, err := e.probe(n.Address); err == nil {
			query(i, p, finding.QueryNode, fencedTime)
		}
	}
	if missing {
		query(len(l.status.Nodes), relay, finding.QueryControllersToo, 2*e.timeout)
	}
	wg.Wait()
	for _, a := range responses {
		l.add(a)
	}
}

// add takes in a response. The first report of a node counts.
func (l *snapshot) add(a finding.Response) {
	for i, n := range a.Nodes {
		if _, has := l.nodes[n.Node]; has {
			continue
		}
		l.nodes[n.Node] = n
		if i == 0 && (n.Active || len(l.nodes) == 1) { // other nodes learn of a mute later
			l.mutes = a.Mutes
		}
	}
}

// explainReplicas reads the reassignments and min.insync.replicas, if a partition lacks replicas.
func (e *Examiner) explainReplicas(ctx context.Context, l *snapshot) {
	lacking := make(map[string]bool)
	l.meta.Topics.EachPartition(func(p kadm.PartitionDetail) {
		if len(p.ISR) < len(p.Replicas) {
			lacking[p.Topic] = true
		}
	})
	if len(lacking) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, e.timeout)
	defer cancel()
	l.minInSync = make(map[string]int)
	query := configs.Query{Kind: configs.Topic, Keys: []string{minInSyncKey}}
	described, _ := query.Describe(ctx, l.source, slices.Sorted(maps.Keys(lacking))...)
	for name, d := range described {
		l.minInSync[name] = numberOf(d.Entries, minInSyncKey)
	}
	if l.status == nil || l.status.Stale == "" {
		l.moving, _ = moves.Reassignments(ctx, l.source, nil)
	}
}

// readBalancer reads the state of the balancer, and the releases of the brokers unless the controller has compared them. The client
// chooses the brokers for these requests, so all must answer.
func (e *Examiner) readBalancer(ctx context.Context, l *snapshot) {
	ours := slices.ContainsFunc(l.brokers, func(v *visit) bool { return isMillrace(v.settings) })
	if !ours || !l.quorate() || len(l.status.Nodes) < 2 || len(l.reached()) < len(l.brokers) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, e.timeout)
	defer cancel()
	if s, err := moves.Read(ctx, e.client); err == nil && s.Supported && len(s.Brokers) > 1 {
		l.balancer = s
	}
	if l.controllerReported() || l.reporting() {
		return
	}
	nodes, _ := moves.Nodes(ctx, e.client)
	l.versions = make(map[int32]string)
	for _, n := range nodes {
		if n.Broker && !n.Fenced {
			l.versions[n.ID] = cmp.Or(n.Version, finding.EarlierRelease)
		}
	}
}

// keepNewer replaces the partitions of which an earlier snapshot had a later epoch: the broker that has answered now is behind.
func (l *snapshot) keepNewer(earlier *snapshot) {
	for name, t := range l.meta.Topics {
		known := earlier.meta.Topics[name]
		for number, p := range t.Partitions {
			if before, has := known.Partitions[number]; has && known.ID == t.ID && before.LeaderEpoch > p.LeaderEpoch {
				t.Partitions[number] = before
			}
		}
	}
}
