package replica

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quota"
)

// Replication throttles (KIP-73) leave bandwidth for clients while replicas move. Each broker has one rate for what it sends as a
// leader, and one for what it fetches as a follower. They apply to the replicas in the topic settings
// *.replication.throttled.replicas. Replicas that are in sync or about to join the ISR are never delayed, because writes wait for
// them, but their bytes count. A third rate is for copies between the log directories of a broker (KIP-113).
//
// In addition, a replica that a reassignment adds is throttled automatically until it is in sync. Kafka calls it an adding replica,
// and names such as ArrivalRate refer to it. No setting has to name it, and none has to be removed afterwards. Adding replicas have
// their own rate in each direction, which is at most that of KIP-73.

// Rates are the replication throttles of a broker, in bytes per second. NoRate means no limit.
type Rates struct{ Leader, Follower, Directories int64 }

// NoRate is the rate that means no limit.
const NoRate = quota.NoLimit

// The broker settings of the rates. They are dynamic only: they exist in the metadata, not in the properties file.
const (
	leaderRateKey   = "leader.replication.throttled.rate"
	followerRateKey = "follower.replication.throttled.rate"
	dirRateKey      = "replica.alter.log.dirs.io.max.bytes.per.second"
)

// ParseRates reads the rates from the broker's effective values, which get returns by key. "" means no limit.
func ParseRates(get func(brokerKey string) string) Rates {
	rate := func(key string) int64 {
		if n, err := config.ParseInt64(get(key)); err == nil && n >= 0 { // it was checked when it was set
			return n
		}
		return NoRate
	}
	return Rates{rate(leaderRateKey), rate(followerRateKey), rate(dirRateKey)}
}

// throttles are this broker's rate limiters for replication and for moves between its log directories.
type throttles struct {
	leader, follower, directories quota.Throttle
	// sending and receiving limit the traffic to and from replicas that a reassignment adds, until those are in sync.
	sending, receiving quota.Throttle
}

func (t *throttles) set(r Rates, arrivals int64) {
	if arrivals == NoRate {
		t.sending.SetRate(NoRate)
		t.receiving.SetRate(NoRate)
	} else {
		t.sending.SetRate(min(arrivals, r.Leader))
		t.receiving.SetRate(min(arrivals, r.Follower))
	}
	t.leader.SetRate(r.Leader)
	t.follower.SetRate(r.Follower)
	t.directories.SetRate(r.Directories)
}

// throttledList is a parsed value of the topic settings *.replication.throttled.replicas.
type throttledList struct {
	text  string
	pairs map[[2]int32]struct{} // partition and broker
}

// has reports whether the setting lists the replica of a partition on a broker. The parsed text is kept in cache.
func (text throttledText) has(cache *atomic.Pointer[throttledList], partition, broker int32) bool {
	switch text {
	case "":
		return false
	case "*":
		return true
	}
	list := cache.Load()
	if list == nil || list.text != string(text) {
		list = &throttledList{string(text), make(map[[2]int32]struct{})}
		for _, pair := range config.ParseList(string(text)) {
			p, b, _ := strings.Cut(pair, ":")
			number, err := config.ParseInt32(p)
			id, errID := config.ParseInt32(b)
			if err == nil && errID == nil {
				list.pairs[[2]int32{number, id}] = struct{}{}
			}
		}
		cache.Store(list)
	}
	_, has := list.pairs[[2]int32{partition, broker}]
	return has
}

// throttledText is the unparsed value of a topic setting *.replication.throttled.replicas: "*", or a list of partition:broker pairs.
type throttledText string

// isLeaderThrottled reports whether the records that this leader sends for the partition count towards
// leader.replication.throttled.rate.
func (p *Partition) isLeaderThrottled() bool {
	m := p.dir.manager
	return m.throttles.leader.Limited() && p.topic.settings.Load().LeaderThrottled.has(&p.topic.leaderThrottled, p.index, m.nodeID)
}

// isFollowerThrottled reports whether the records that this follower fetches count towards follower.replication.throttled.rate.
func (p *Partition) isFollowerThrottled() bool {
	m := p.dir.manager
	return m.throttles.follower.Limited() && p.topic.settings.Load().FollowerThrottled.has(&p.topic.followerThrottled, p.index, m.nodeID)
}

// isAddingReplica reports whether a reassignment is adding the replica on a node, and that replica is not in the ISR yet.
func (r *role) isAddingReplica(node int32) bool {
	return r.reassignment != nil && slices.Contains(r.reassignment.Adding, node) && !slices.Contains(r.isr, node)
}

// mayThrottle reports whether this leader may delay a follower for a throttle. It may not while the high watermark waits for that
// follower.
func (p *Partition) mayThrottle(r *role, node int32) bool {
	if slices.Contains(r.isr, node) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leaderState == nil || !p.leaderState.HighWatermarkWaitsFor(node)
}

// throttleAddingReplica applies the throttle to a slice that was read for a replica that a reassignment adds. It either counts the
// bytes and returns 0, or returns how long the replica must wait. The last slice of a log that the replica has begun to fetch is never
// delayed. Otherwise the replica might never reach the high watermark while other replicas use up the rate.
func (p *Partition) throttleAddingReplica(s *commitlog.Slice, from int64, mayHold bool) (wait time.Duration) {
	throttle, now := &p.dir.manager.throttles.sending, time.Now()
	if mayHold && (s.HitMaxBytes || s.MoreSegments || from <= p.log.StartOffset()) {
		wait = throttle.Delay(now)
	}
	if wait == 0 {
		throttle.Count(int(s.Range.Len()), now)
	}
	return wait
}

// ArrivalRate returns this broker's limit, in bytes per second, for replicas that reassignments add: the lower of its sending and
// receiving rates.
func (m *Manager) ArrivalRate() int64 {
	return min(m.throttles.sending.Rate(), m.throttles.receiving.Rate())
}

// updateThrottles sets the replication throttles from the broker settings in a metadata image.
func (m *Manager) updateThrottles(image *metadata.Image) {
	own, all := image.Config(kafka.ResourceBroker, strconv.Itoa(int(m.nodeID))), image.Config(kafka.ResourceBroker, "")
	arrivals := int64(NoRate)
	if m.arrivalRate != nil {
		arrivals = m.arrivalRate(image)
	}
	m.throttles.set(ParseRates(func(key string) string { return cmp.Or(own[key], all[key]) }), arrivals)
}
