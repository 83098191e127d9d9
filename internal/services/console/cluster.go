package console

import (
	"cmp"
	"context"
	"errors"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
)

func (c *Console) clusterRoutes() []route {
	return slices.Concat([]route{jsonRoute("GET /api/cluster", anyRight, c.showCluster)}, c.findingRoutes(), c.historyRoutes(), c.flowRoutes())
}

// maxProblemPartitions limits the lists of under-replicated and offline partitions. The totals count all of them.
const maxProblemPartitions = 200

// clusterView is the answer of GET /api/cluster.
type clusterView struct {
	ID         string       `json:"id"`
	Name       string       `json:"name"`
	Controller *int32       `json:"controller"` // the node that leads the metadata quorum
	Version    *string      `json:"version"`    // the Kafka version, inferred from the requests that the brokers support
	ReadOnly   bool         `json:"readOnly"`
	User       *string      `json:"user"` // that the browser logged in as
	Registry   bool         `json:"registry"`
	Connect    []string     `json:"connect"`
	Brokers    []brokerLine `json:"brokers"`
	Topics     int          `json:"topics"`
	Partitions int          `json:"partitions"`

	InternalTopics int `json:"internalTopics"` // among the topics

	Stale           *string `json:"stale"`           // why the metadata may be out of date
	AsOf            *int64  `json:"asOf"`            // with stale: since when, if that is known
	ControllersDown []int32 `json:"controllersDown"` // voters that are no brokers

	UnderReplicated      []partitionReplicas `json:"underReplicated"`
	UnderReplicatedTotal int                 `json:"underReplicatedTotal"`
	Offline              []partitionReplicas `json:"offline"` // without a leader
	OfflineTotal         int                 `json:"offlineTotal"`
}

type brokerLine struct {
	ID         int32     `json:"id"`
	Host       *string   `json:"host"` // null of a broker that is down, if neither the cluster nor the console remembers it
	Port       *int32    `json:"port"`
	Rack       *string   `json:"rack"`
	Online     bool      `json:"online"`
	Activity   string    `json:"activity,omitempty"` // of the balancer: moves.Broker.Activity
	Controller *bool     `json:"controller"`         // null if the controller is unknown
	Leaders    int       `json:"leaders"`            // partitions that it leads
	Replicas   int       `json:"replicas"`           // partitions that it has
	InSync     int       `json:"inSync"`
	Size       *int64    `json:"size"`
	Rate       *float64  `json:"rate"`      // bytes a second, of all its replicas
	LastHeard  *int64    `json:"lastHeard"` // by the controller, if the broker is down
	Dirs       []dirLine `json:"dirs"`
	DirsHidden bool      `json:"dirsHidden,omitempty"` // the console's Kafka user may not describe them
}

type dirLine struct {
	Path   string  `json:"path"`
	Size   int64   `json:"size"`
	Total  *int64  `json:"total"` // of the disk
	Usable *int64  `json:"usable"`
	Error  *string `json:"error"`
}

type partitionReplicas struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Leader    *int32  `json:"leader"`
	Replicas  []int32 `json:"replicas"`
	ISR       []int32 `json:"isr"`
}

func (c *Console) showCluster(r *call) (any, error) {
	m, err := c.cluster(r.ctx)
	if err != nil {
		return nil, err
	}
	m = r.visibleTopics(m)
	v := clusterView{ID: m.Cluster, Name: c.cfg.Name, ReadOnly: r.readOnly, User: r.user(), Registry: c.registry != nil, Connect: []string{},
		Brokers: []brokerLine{}, Topics: len(m.Topics), ControllersDown: []int32{}, UnderReplicated: []partitionReplicas{}, Offline: []partitionReplicas{}}
	for _, s := range c.cfg.Connect {
		v.Connect = append(v.Connect, s.Name)
	}
	var (
		disks    []moves.Dir
		disksErr error
		wg       sync.WaitGroup
	)
	wg.Go(func() { // it needs a permission of its own, and waits for brokers that are down; unknown sizes are null
		ctx, cancel := context.WithTimeout(r.ctx, nodeTimeout)
		defer cancel()
		disks, disksErr = c.disk(ctx)
	})
	q, _ := c.quorum.getWithin(r.ctx, c.refreshes, minFresh, healthFresh, c.fetchQuorum) // the page is worth showing without it
	wg.Wait()
	v.count(m)
	if v.Version = q.version; q.health != nil {
		v.addHealth(q.health)
	}
	slices.SortFunc(v.Brokers, func(a, b brokerLine) int { return cmp.Compare(a.ID, b.ID) })
	for i := range v.Brokers {
		b := &v.Brokers[i]
		if v.Controller != nil {
			b.Controller = new(*v.Controller == b.ID)
		}
		b.Activity, b.DirsHidden = q.activities[b.ID], errors.Is(disksErr, kerr.ClusterAuthorizationFailed)
		if seen, is := c.watch.broker(b.ID); is {
			b.Host, b.Port, b.Rack = &seen.Host, &seen.Port, seen.Rack
		}
		dirs := slices.DeleteFunc(slices.Clone(disks), func(d moves.Dir) bool { return d.Broker != b.ID })
		if len(dirs) > 0 && b.Online {
			b.measure(dirs)
			b.Rate = c.watch.recent(brokerBytes, strconv.Itoa(int(b.ID)))
		}
	}
	return v, nil
}

// addHealth adds what metadata does not tell: without a majority of controllers it still lists brokers that have died.
func (v *clusterView) addHealth(s *health.Status) {
	if s.Leader >= 0 && s.Stale == "" {
		v.Controller = &s.Leader
	}
	if s.Stale != "" {
		v.Stale, v.AsOf = &s.Stale, millis(*cmp.Or(s.AsOf, new(time.Time)))
	}
	for _, n := range s.Nodes {
		if !slices.Contains(n.Roles, "broker") {
			if n.State == health.Down {
				v.ControllersDown = append(v.ControllersDown, n.ID)
			}
			continue
		}
		if n.State == health.Up {
			continue
		}
		i := slices.IndexFunc(v.Brokers, func(b brokerLine) bool { return b.ID == n.ID })
		if i < 0 { // it has no replicas
			i, v.Brokers = len(v.Brokers), append(v.Brokers, brokerLine{ID: n.ID, Dirs: []dirLine{}})
		}
		b := &v.Brokers[i]
		b.Online, b.LastHeard = false, millis(*cmp.Or(n.LastHeard, new(time.Time)))
		if host, port, err := net.SplitHostPort(n.Address); err == nil {
			number, _ := strconv.Atoi(port)
			b.Host, b.Port = &host, new(int32(number))
		}
	}
}

// count goes through all partitions.
func (v *clusterView) count(m kadm.Metadata) {
	brokers := make(map[int32]*brokerLine)
	for _, b := range m.Brokers {
		brokers[b.NodeID] = &brokerLine{ID: b.NodeID, Host: &b.Host, Port: &b.Port, Rack: b.Rack, Online: true, Dirs: []dirLine{}}
	}
	broker := func(id int32) *brokerLine {
		if brokers[id] == nil { // it has replicas, and is away
			brokers[id] = &brokerLine{ID: id, Dirs: []dirLine{}}
		}
		return brokers[id]
	}
	for _, t := range m.Topics.Sorted() {
		if t.IsInternal || isInternal(t.Topic) {
			v.InternalTopics++
		}
		for _, p := range t.Partitions.Sorted() {
			v.Partitions++
			for _, id := range p.Replicas {
				broker(id).Replicas++
			}
			for _, id := range p.ISR {
				broker(id).InSync++
			}
			if p.Leader >= 0 {
				broker(p.Leader).Leaders++
			} else if v.OfflineTotal++; len(v.Offline) < maxProblemPartitions {
				v.Offline = append(v.Offline, replicasOf(p))
			}
			if len(p.ISR) >= len(p.Replicas) {
				continue
			}
			if v.UnderReplicatedTotal++; len(v.UnderReplicated) < maxProblemPartitions {
				v.UnderReplicated = append(v.UnderReplicated, replicasOf(p))
			}
		}
	}
	for _, b := range brokers {
		v.Brokers = append(v.Brokers, *b)
	}
}

func replicasOf(p kadm.PartitionDetail) partitionReplicas {
	return partitionReplicas{p.Topic, p.Partition, leaderOf(p), append([]int32{}, p.Replicas...), append([]int32{}, p.ISR...)}
}

func leaderOf(p kadm.PartitionDetail) *int32 {
	if p.Leader < 0 {
		return nil
	}
	return &p.Leader
}

// measure adds the log directories of the broker.
func (b *brokerLine) measure(dirs []moves.Dir) {
	b.Size = new(int64)
	for _, d := range dirs {
		line := dirLine{Path: d.Path, Size: d.Size(), Total: known(d.Total), Usable: known(d.Free)}
		if d.Err != nil {
			text := kafkaerr.Explain(d.Err).Error()
			line.Error = &text
		}
		*b.Size += line.Size
		b.Dirs = append(b.Dirs, line)
	}
}

// known is a number that brokers leave at -1 where they do not know it.
func known(n int64) *int64 {
	if n < 0 {
		return nil
	}
	return &n
}

// cluster returns the brokers and the topics.
func (c *Console) cluster(ctx context.Context) (kadm.Metadata, error) {
	return c.metadata.get(ctx, c.refreshes, func(ctx context.Context) (kadm.Metadata, error) { return c.clusterNow(ctx) })
}

// clusterNow asks for the brokers, and for all topics or for one.
func (c *Console) clusterNow(ctx context.Context, topics ...string) (kadm.Metadata, error) {
	m, err := health.Metadata(ctx, health.AnyBroker{Client: c.client}, topics...)
	c.watch.sawBrokers(m.Brokers)
	return m, err
}

// disk returns the log directories of the brokers.
func (c *Console) disk(ctx context.Context) ([]moves.Dir, error) {
	return c.disks.get(ctx, c.refreshes, func(ctx context.Context) ([]moves.Dir, error) {
		ctx, cancel := context.WithTimeout(ctx, partTimeout)
		defer cancel()
		m, err := c.cluster(ctx)
		if err != nil {
			return nil, err
		}
		disks, err := moves.Logs(ctx, c.client, nil)
		if len(disks) == 0 {
			return nil, err
		}
		c.watch.sawDisks(m.Topics, disks, time.Now())
		return disks, nil
	})
}

// partTimeout bounds requests for a part of an answer: a broker that is down must not delay the rest for longer.
const partTimeout = 5 * time.Second

// partly ignores an error where some brokers did answer.
func partly[M ~map[K]V, K comparable, V any](all M, err error) (M, error) {
	if len(all) > 0 {
		return all, nil
	}
	return all, err
}

// noMark are the requests that say nothing of the version, since brokers of one version may lack them: those between brokers, telemetry, and
// UnregisterController.
var noMark = kversion.SkipKeys(4, 5, 6, 7, 27, 56, 57, 58, 67, 71, 72, 94)

// versionMark is the letter before a version, as in "at least v3.9".
var versionMark = regexp.MustCompile(`\bv(\d)`)

const (
	// nodeTimeout is how long a broker has to show that it is up.
	nodeTimeout = 3 * time.Second
	// healthFresh bounds the caching of health. The answer is slow when nodes are down, which is when it has to be current.
	healthFresh = 5 * time.Second
)

// quorum is what the nodes say beyond metadata. Each part may be unknown.
type quorum struct {
	health     *health.Status
	version    *string
	activities map[int32]string // of the balancer, by broker
}

// fetchQuorum asks which nodes work, and guesses the version of Kafka.
func (c *Console) fetchQuorum(ctx context.Context) (q quorum, err error) {
	m, err := c.cluster(ctx)
	if err != nil {
		return q, err
	}
	q.health, _ = health.Read(ctx, c.client, m, nodeTimeout) // old brokers and missing permissions leave parts out
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	var balancer sync.WaitGroup // it needs the active controller, and the brokers' versions do not
	activities := map[int32]string{}
	balancer.Go(func() {
		if s, err := moves.Read(ctx, c.client); err == nil {
			for _, b := range s.Brokers {
				activities[b.ID] = b.Activity()
			}
		}
	})
	defer balancer.Wait()
	q.activities = activities
	var guesses []string
	for _, b := range m.Brokers { // each directly: kadm would retry a broker that is down
		request := kmsg.NewPtrApiVersionsRequest()
		request.ClientSoftwareName, request.ClientSoftwareVersion = "millrace-console", "1"
		if response, err := request.RequestWith(ctx, c.client.Broker(int(b.NodeID))); err == nil && response.ErrorCode == 0 {
			guesses = append(guesses, versionMark.ReplaceAllString(kversion.FromApiVersionsResponse(response).VersionGuess(noMark), "$1"))
		}
	}
	if slices.Sort(guesses); len(guesses) > 0 {
		q.version = new(strings.Join(slices.Compact(guesses), ", "))
	}
	return q, nil
}
