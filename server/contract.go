package server

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Managed says that a process manager starts and stops the node. The node then logs each breach of the contract in
// docs/operate/process-managers.md that it notices, with the number of the point in the attribute "contract".
func Managed() Option { return func(s *Server) { s.managed = true } }

// contract detects and logs breaches of the contract with a process manager; see Managed. Its methods do nothing on a nil receiver.
type contract struct {
	s *instance
	// registered is the image that first had the newest registration of this broker's id, until the node serves.
	registered atomic.Pointer[metadata.Image]

	// These belong to the goroutine of watchCluster.
	taken conditionTimer            // another process has this node's id
	away  map[int32]*conditionTimer // by registered broker, while this node is the active controller
}

const contractEvery = time.Second

func (c *contract) broken(point, message string, args ...any) {
	c.s.log.Warn(message, append(args, "contract", point)...)
}

// every calls check at an interval, until it returns false or the node stops.
func (c *contract) every(what string, check func(ctx context.Context, now time.Time) bool) {
	ctx, cancel := context.WithCancel(context.Background())
	var checks sync.WaitGroup
	checks.Go(func() {
		ticker := time.NewTicker(contractEvery)
		defer ticker.Stop()
		for {
			select {
			case now := <-ticker.C:
				if !check(ctx, now) {
					return
				}
			case <-ctx.Done():
				return
			}
		}
	})
	c.s.onClose(what, func(context.Context) error {
		cancel()
		checks.Wait()
		return nil
	})
}

// conditionTimer measures how long a condition has held without a break.
type conditionTimer struct {
	since    time.Time
	reported bool
}

// exceeds returns true once for each period in which the condition holds for longer than the limit.
func (l *conditionTimer) exceeds(holds bool, now time.Time, limit time.Duration) bool {
	switch {
	case !holds:
		*l = conditionTimer{}
	case l.since.IsZero():
		l.since = now
	case !l.reported && now.Sub(l.since) >= limit:
		l.reported = true
		return true
	}
	return false
}

// failedStart takes the error of a start.
func (c *contract) failedStart(err error) {
	if c != nil && (errors.Is(err, errForeign) || errors.Is(err, vfs.ErrLocked)) {
		// Verdict: harmless.
		c.broken("1", "this node cannot start: a log directory is locked by another process, or belongs to another node.id or cluster. "+
			"Give each node its own log.dirs (this node was started on the directory of another one)")
	}
}

// watchNames looks up the names by which other nodes reach this one, until each has resolved.
func (c *contract) watchNames() {
	if c == nil {
		return
	}
	cfg, names := c.s.cfg, make(map[string]*conditionTimer)
	if cfg.Controller && len(cfg.Voters) <= 1 && len(cfg.ControllerServers) == 0 {
		return // the settings know no other node
	}
	for _, e := range slices.Concat(c.s.endpoints(true), c.s.endpoints(false)) {
		if e.Name == cfg.InterBroker || e.Name == cfg.ControllerListener && len(cfg.Voters) == 0 {
			names[e.Host] = new(conditionTimer)
		}
	}
	c.every("the lookup of this node's names", func(ctx context.Context, now time.Time) bool {
		for name, missing := range names {
			switch _, err := net.DefaultResolver.LookupHost(ctx, name); {
			case err == nil:
				if delete(names, name); missing.reported {
					c.s.log.Info("the advertised host name of this node resolves again", "name", name)
				}
			case missing.exceeds(ctx.Err() == nil, now, 0):
				// Verdict: harmless.
				c.broken("2", "the advertised name of this node does not resolve in DNS, so other nodes and clients may not reach it; "+
					"check advertised.listeners and the DNS record", "name", name, "err", err)
			}
		}
		return len(names) > 0
	})
}

// watchCluster begins to look for a second process with this node's id, and for brokers that stay away.
func (c *contract) watchCluster(n *node) {
	if c == nil {
		return
	}
	c.every("the watch over the contract", func(_ context.Context, now time.Time) bool {
		image := n.loader.Image()
		c.checkDuplicateID(n, image, now)
		if leader, _ := n.quorum.Leader(); leader == n.nodeID {
			c.checkAbsentNodes(image, now)
		} else {
			c.away = nil
		}
		return true
	})
}

// checkDuplicateID waits for three sessions, because the registration of a process that has ended lasts for one.
func (c *contract) checkDuplicateID(n *node, image *metadata.Image, now time.Time) {
	other := image.Broker(n.nodeID)
	taken := n.broker != nil && n.broker.Epoch() < 0 && other != nil && !other.Fenced && !slices.ContainsFunc(other.LogDirs, n.dirs.has)
	if c.taken.exceeds(taken, now, 3*c.s.cfg.values.millis("broker.session.timeout.ms")) {
		// Verdict: harmless.
		c.broken("1", "this broker cannot register, because a running broker with different log directories has the same node.id. Give "+
			"each broker a unique node.id, or stop the duplicate (another process serves with this node's id)", "node", n.nodeID)
	}
}

func (c *contract) checkAbsentNodes(image *metadata.Image, now time.Time) {
	if c.away == nil {
		c.away = make(map[int32]*conditionTimer)
	}
	limit := c.s.cfg.values.millis("replica.lag.time.max.ms")
	for b := range image.Brokers() {
		if c.away[b.ID] == nil {
			c.away[b.ID] = new(conditionTimer)
		}
		if !c.away[b.ID].exceeds(b.Fenced && !controller.IsDraining(image, b.ID), now, limit) {
			continue
		}
		if replicas := replicasOn(image, b.ID); replicas > 0 {
			// Verdict: harmless.
			c.broken("5,6", "a broker with replicas stays fenced, so its replicas are offline. If that broker is running, see its log "+
				"for the cause. Otherwise start that broker, or decommission it with `millrace cluster drain`",
				"broker", b.ID, "replicas", replicas, "for", limit)
		}
	}
	for id := range c.away {
		if image.Broker(id) != nil {
			continue
		}
		delete(c.away, id)
		if replicas := replicasOn(image, id); replicas > 0 {
			// Verdict: harmless.
			c.broken("6", "a broker was unregistered while it still had replicas; reassign them with `millrace cluster drain`",
				"broker", id, "replicas", replicas)
		}
	}
}

// publish is a metadata.Publisher. It precedes the broker's, so the image that it keeps still has the directories of the process before.
func (c *contract) publish(image *metadata.Image, delta *metadata.Delta) {
	if c == nil {
		return
	}
	for before, after := range delta.ChangedBrokers() {
		if after != nil && after.ID == c.s.cfg.NodeID && (before == nil || before.Epoch != after.Epoch) && c.s.phaseNow() == starting {
			c.registered.Store(image)
		}
	}
}

// serves is called when a broker has started. It evaluates how the process before it ended, and has the stop evaluated.
func (c *contract) serves(n *node) {
	if c == nil {
		return
	}
	c.s.onClose("the look at the other brokers", func(context.Context) error {
		c.evaluateStop(n.broker.Image())
		return nil
	})
	image := c.registered.Swap(nil)
	if image == nil || len(n.dirs.lost) > 0 { // an offline directory has its own line in the log
		return
	}
	kept, gone := 0, 0
	for t := range image.Topics() {
		for _, p := range t.Partitions {
			if dir, known := p.Directory(n.nodeID); known && n.dirs.has(dir) {
				kept++
			} else if known && !kafka.IsReservedDirectory(dir) {
				gone++
			}
		}
	}
	if gone > 0 {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		c.broken("1", "this node has started without a directory that it had in log.dirs. The missing replicas are re-replicated if "+
			"other brokers have copies. Check that every volume in log.dirs is mounted", logged.DirectoryDropped, "replicas", gone)
	} else if kept > 0 && !n.replicas.StoppedCleanly() && len(n.replicas.OfflinePartitions()) == 0 { // no stop with an offline log counts as clean
		// Verdict: harmless.
		c.broken("3", "the previous process did not stop cleanly: it was killed or crashed, or one of its logs was offline. Stop nodes "+
			"with SIGTERM, and allow time for the controlled shutdown")
	}
}

// evaluateStop looks for other brokers that are out of sync in the partitions of this one. It runs after the controlled shutdown: before, the
// metadata here may still lack that the broker that was restarted last is in sync again.
func (c *contract) evaluateStop(image *metadata.Image) {
	me := c.s.cfg.NodeID
	late := laggingBrokers(image, me, func(p *metadata.Partition) bool { return p.HasReplica(me) })
	if len(late) > 0 && c.s.Err() == nil {
		// Verdict: harmless.
		c.broken("4", "this node is stopped while other brokers are not in sync. Partitions may fall below min.insync.replicas and "+
			"reject writes with acks=all. In a rolling restart, wait until no partition is under-replicated before you stop the next "+
			"node", "brokers", late)
	}
}

// has reports whether a log directory of the node has that id.
func (c *claimedDirs) has(id kafka.DirectoryID) bool {
	for _, d := range c.logs {
		if d.ID == id {
			return true
		}
	}
	return false
}
