package clusterhealth

import (
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// silence is how long a node may go without contacting the quorum's leader. A running node does so several times a second.
const silence = 5 * time.Second

// Watch follows the metadata and the notices of nodes. It is safe for concurrent use.
type Watch struct {
	mu    sync.Mutex
	image *metadata.Image
	// ailing are the topics of the image with a partition that lacks a leader or a replica. A view looks at no other topic.
	ailing    map[string]*metadata.Topic
	histories map[int32]nodeHistory
}

// nodeHistory is the history of a node, by this process's clock.
type nodeHistory struct {
	started, stopped time.Time
	version          string
	noticed          time.Time      // when the version was told
	clockOffset      *time.Duration // nil if the node tells no time
	connectionLimit  string
	// fenced is when the current process was last fenced, and returns are the times at which it came back from that.
	fenced  time.Time
	returns []time.Time
}

// noteFencing follows the fencings of one registration.
func (l *nodeHistory) noteFencing(before, after *metadata.Broker, now time.Time) {
	switch {
	case before == nil || before.Epoch != after.Epoch:
		l.fenced, l.returns = time.Time{}, nil
	case after.Fenced && !before.Fenced:
		l.fenced = now
	case before.Fenced && !after.Fenced && !l.fenced.IsZero():
		l.returns = append(l.recentReturns(now), now)
	}
}

// recentReturns leaves out the returns before finding.FlapWindow, and before a clean stop.
func (l *nodeHistory) recentReturns(now time.Time) []time.Time {
	return slices.DeleteFunc(slices.Clone(l.returns), func(at time.Time) bool {
		return now.Sub(at) > finding.FlapWindow || !at.After(l.stopped)
	})
}

// NewWatch returns the watch of an empty cluster.
func NewWatch() *Watch {
	return &Watch{image: metadata.Empty(), ailing: make(map[string]*metadata.Topic), histories: make(map[int32]nodeHistory)}
}

func ails(p *metadata.Partition) bool { return p.Leader < 0 || len(p.ISR) < len(p.Replicas) }

// Publish applies a new image. Its cost is proportional to the size of the changed topics.
func (w *Watch) Publish(image *metadata.Image, delta *metadata.Delta, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	recent := func(i *metadata.Image) bool { return now.Sub(time.UnixMilli(i.TimestampMs())) < finding.Grace }
	previous := w.image
	w.image = image
	for before, after := range delta.ChangedTopics() {
		if before != nil {
			delete(w.ailing, before.Name)
		}
		if after != nil && slices.ContainsFunc(after.Partitions, ails) {
			w.ailing[after.Name] = after
		}
	}
	for before, after := range delta.ChangedBrokers() {
		if after == nil {
			continue
		}
		l := w.histories[after.ID]
		if recent(image) {
			l.noteFencing(before, after, now)
		}
		switch {
		case after.InControlledShutdown && (before == nil || !before.InControlledShutdown): // an earlier release sends no notice
			// A controller that starts reads old stops too. One that is over lies anywhere between the two images.
			if recent(image) && (!after.Fenced || recent(previous)) {
				l.stopped = now
			}
		case !after.Fenced && (before == nil || before.Incarnation != after.Incarnation || before.Fenced && l.stopped.After(l.started)):
			l.started = now
		}
		w.histories[after.ID] = l
	}
}

// Notice takes what a node tells about itself.
func (w *Watch) Notice(n finding.Notice, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := w.histories[n.Node]
	l.version = n.Version
	l.noticed = now
	l.connectionLimit = n.ConnectionLimit
	l.clockOffset = nil
	if n.ClockMs != 0 {
		l.clockOffset = new(time.UnixMilli(n.ClockMs).Sub(now))
	}
	b := w.image.Broker(n.Node)
	starts := b != nil && b.Fenced // its start counts when it serves
	if started := now.Add(-max(n.Uptime, 0)); !starts && started.After(l.started) {
		l.started = started
	}
	if n.Stopping {
		l.stopped = now
	}
	w.histories[n.Node] = l
}

// Resting returns the nodes that have stopped cleanly within finding.Grace.
func (w *Watch) Resting(now time.Time) (ids []int32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(w.histories)) {
		if now.Sub(w.histories[id].stopped) < finding.Grace {
			ids = append(ids, id)
		}
	}
	return ids
}

// View returns the nodes and the ailing partitions. The status is that of the quorum's leader, and minInSync reads a topic's setting.
func (w *Watch) View(status quorum.Status, minInSync func(*metadata.Image, string) int, now time.Time) finding.View {
	w.mu.Lock()
	image, histories := w.image, maps.Clone(w.histories)
	ailing := slices.Collect(maps.Values(w.ailing))
	w.mu.Unlock()

	view := finding.View{Now: now}
	nodes := brokersOf(image)
	for _, t := range ailing {
		minISR := minInSync(image, t.Name)
		for i, p := range t.Partitions {
			if !ails(p) {
				continue
			}
			view.Partitions = append(view.Partitions, finding.PartitionView{
				Topic: t.Name, Partition: int32(i), Leader: p.Leader, Replicas: p.Replicas, InSync: p.ISR,
				Moving: slices.Concat(p.Adding, p.Removing), Adding: len(p.Adding), MinInSync: minISR, Uncompared: uncompared(image, p),
				Distrusted: image.AwaitsComparison(p),
			})
			nodes.addUnregistered(p.Replicas)
		}
	}
	nodes.addQuorum(status, now)
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		n, l := nodes[id], histories[id]
		n.Started = l.started
		n.Stopped = l.stopped
		n.Fencings = len(l.recentReturns(now))
		n.Version = finding.EarlierRelease
		if now.Sub(l.noticed) < finding.ReportSilence {
			n.Version = l.version
		}
		// One delayed notice must not count for as long as the delay of a finding.
		if now.Sub(l.noticed) < 2*finding.ReportEvery {
			n.ClockOffset = l.clockOffset
			n.ConnectionLimit = l.connectionLimit
		}
		view.Nodes = append(view.Nodes, *n)
	}
	return view
}

type nodeSet map[int32]*finding.NodeView

func brokersOf(image *metadata.Image) nodeSet {
	nodes := make(nodeSet)
	for b := range image.Brokers() {
		n := &finding.NodeView{ID: b.ID, Broker: true, Down: b.Fenced}
		if len(b.Endpoints) > 0 {
			n.Address = net.JoinHostPort(b.Endpoints[0].Host, strconv.Itoa(int(b.Endpoints[0].Port)))
		}
		nodes[b.ID] = n
	}
	return nodes
}

// addUnregistered adds the brokers that have replicas and no registration.
func (nodes nodeSet) addUnregistered(replicas []int32) {
	for _, id := range replicas {
		if nodes[id] == nil {
			nodes[id] = &finding.NodeView{ID: id, Broker: true, Down: true}
		}
	}
}

func (nodes nodeSet) addQuorum(status quorum.Status, now time.Time) {
	heard := func(r quorum.Replica) bool { return now.Sub(time.UnixMilli(r.LastFetchMs)) <= silence }
	for _, v := range status.Voters {
		if nodes[v.ID] == nil {
			nodes[v.ID] = &finding.NodeView{ID: v.ID}
		}
		n := nodes[v.ID]
		n.Voter = true
		n.Unheard = !heard(v)
		// The leader lists an observer with the id of a voter only if it has another directory.
		n.LostVote = n.Unheard && slices.ContainsFunc(status.Observers, func(o quorum.Replica) bool { return o.ID == v.ID && heard(o) })
		n.Down = n.Down || !n.Broker && n.Unheard && !n.LostVote
		if v.DirectoryID != (kafka.DirectoryID{}) {
			n.Directory = v.DirectoryID.String()
		}
	}
	for _, r := range slices.Concat(status.Voters, status.Observers) {
		if n := nodes[r.ID]; n != nil && r.LastFetchMs > n.LastHeard.UnixMilli() && r.LastFetchMs > 0 {
			n.LastHeard = time.UnixMilli(r.LastFetchMs)
		}
	}
}

// uncompared returns the running eligible replicas of a partition that waits for a comparison of logs.
func uncompared(image *metadata.Image, p *metadata.Partition) []int32 {
	if p.Leader != kafka.NoNode || len(p.Replicas) < 2 {
		return nil
	}
	return slices.DeleteFunc(slices.Concat(p.ISR, p.ELR), func(id int32) bool {
		b := image.Broker(id)
		dir, _ := p.Directory(id)
		return b == nil || b.Fenced || !b.Distrusted && (!b.Crashed || len(p.Replicas) < 3 || !slices.Contains(b.LogDirs, dir))
	})
}
