package console

import (
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/console/history"
)

// measure is a metric with a history for each topic, group, broker or flow. A metric of the whole cluster is stored under the name "".
type measure int

const (
	clusterRecords measure = iota // per second, like all rates
	clusterBytes
	clusterRead
	clusterLag
	clusterCommittedLag
	clusterWithoutCommit
	topicRecords
	topicBytes
	brokerRecords // in the partitions that it leads
	brokerBytes   // in all of its replicas
	groupRead
	groupLag
	groupCommittedLag
	groupWithoutCommit
	groupDelay // seconds
	flowLag
	flowDelay
	measures
)

// sampleApart is the minimum time between two samples. After a change, responses arrive more often, and may arrive out of order.
const sampleApart = time.Second

// watch turns successive answers of the cluster into rates and their history. The zero value has seen nothing.
type watch struct {
	mu          sync.Mutex
	lastRequest time.Time // the last request for something that needs samples
	samplers    int       // goroutines that run
	tables      [measures]history.Table

	endsAt, sizesAt, groupsAt, flowsAt time.Time // the last samples

	ends    map[kafka.TopicPartition]int64
	sizes   map[replica]int64
	tails   map[groupPosition]tailRead
	paces   map[string]*groups.Pace
	brokers map[int32]kadm.BrokerDetail // all that were seen; metadata leaves out those that are down

	flows cached[[]Flow]

	failover cached[[]Failover]
}

type replica struct {
	kafka.TopicPartition
	broker int32
}

// since moves the time of the last sample to now, and returns the time before. It is false for a sample that comes too soon.
func since(last *time.Time, now time.Time) (from time.Time, ok bool) {
	if from = *last; now.Sub(from) < sampleApart {
		return from, false
	}
	*last = now
	return from, true
}

// sawEnds records a sample of the end offsets of all partitions.
func (w *watch) sawEnds(topics kadm.TopicDetails, ends map[kafka.TopicPartition]int64, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	from, ok := since(&w.endsAt, now)
	if !ok {
		return
	}
	var in inflow
	for tp, end := range ends {
		if before, known := w.ends[tp]; known && end > before {
			in.add(tp.Topic, topics[tp.Topic].Partitions[tp.Partition].Leader, float64(end-before)/now.Sub(from).Seconds(), true)
		}
	}
	w.ends = ends
	w.addInflow(from, now, in, clusterRecords, topicRecords, brokerRecords)
}

// sawDisks takes the sizes of all replicas. A log that has shrunk counts as idle for one sample.
func (w *watch) sawDisks(topics kadm.TopicDetails, disks []moves.Dir, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	from, ok := since(&w.sizesAt, now)
	if !ok {
		return
	}
	var in inflow
	sizes := make(map[replica]int64, len(w.sizes))
	for _, d := range disks {
		broker := d.Broker
		for _, p := range d.Replicas {
			if p.Future {
				continue
			}
			at := replica{kafka.TopicPartition{Topic: p.Topic, Partition: p.Partition}, broker}
			if before, known := w.sizes[at]; known && p.Size > before {
				detail, exists := topics[p.Topic].Partitions[p.Partition]
				in.add(p.Topic, broker, float64(p.Size-before)/now.Sub(from).Seconds(), exists && detail.Leader == broker)
			}
			sizes[at] = p.Size
		}
	}
	w.sizes = sizes
	w.addInflow(from, now, in, clusterBytes, topicBytes, brokerBytes)
}

// inflow sums up the rates of partitions.
type inflow struct {
	all             float64 // without internal topics
	topics, brokers map[string]float64
}

func (in *inflow) add(topic string, broker int32, rate float64, leads bool) {
	if in.topics == nil {
		in.topics, in.brokers = make(map[string]float64), make(map[string]float64)
	}
	in.brokers[strconv.Itoa(int(broker))] += rate
	if !leads {
		return
	}
	if in.topics[topic] += rate; !isInternal(topic) {
		in.all += rate
	}
}

func (w *watch) addInflow(from, to time.Time, in inflow, cluster, topics, brokers measure) {
	w.tables[cluster].Add(from, to, map[string]float64{"": in.all})
	w.tables[topics].Add(from, to, in.topics)
	w.tables[brokers].Add(from, to, in.brokers)
}

// backlog is a group with its lag in each partition.
type backlog struct {
	*groups.Group
	lags []groups.Lag
}

// sawGroups takes all groups.
func (w *watch) sawGroups(all []backlog, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	from, ok := since(&w.groupsAt, now)
	if !ok {
		return
	}
	paces := make(map[string]*groups.Pace, len(all))
	read, lag, delay := make(map[string]float64), make(map[string]float64), make(map[string]float64)
	var allRead, allLag float64
	for _, g := range all {
		pace := w.paces[g.Name]
		if pace == nil {
			pace = new(groups.Pace)
		}
		if paces[g.Name] = pace; g.Err != nil || g.OffsetsErr != nil {
			read[g.Name], lag[g.Name], delay[g.Name] = math.NaN(), math.NaN(), math.NaN()
			continue
		}
		read[g.Name] = float64(pace.Observe(g.Group, g.lags, now)) / now.Sub(from).Seconds()
		for _, l := range g.lags {
			if l.Behind != nil {
				lag[g.Name] += float64(*l.Behind)
			}
		}
		waited := pace.Delay()
		delay[g.Name] = waited.Seconds()
		if len(g.Members) == 0 && pace.LastCommit.IsZero() && waited > 0 && waited == now.Sub(pace.Since) {
			delay[g.Name] = math.NaN() // the backlog is older than the first sample, by an unknown time
		}
		if len(g.Members) == 0 && waited == 0 && slices.ContainsFunc(g.lags, mayHaveLag) {
			delay[g.Name] = math.NaN() // a lag of one offset has no measured delay, because it may be the marker of a transaction
		}
		allRead, allLag = allRead+read[g.Name], allLag+lag[g.Name]
		if len(g.lags) == 0 { // its topics are unknown, as when its only member has failed before a commit
			lag[g.Name], delay[g.Name] = math.NaN(), math.NaN()
		}
	}
	w.paces = paces
	for m, values := range map[measure]map[string]float64{clusterRead: {"": allRead}, clusterLag: {"": allLag}, groupRead: read, groupLag: lag, groupDelay: delay} {
		w.tables[m].Add(from, now, values)
	}
	w.addTotals(all, from, now)
}

// addTotals adds the grouplag.Total of each group, and their sum, to the history.
func (w *watch) addTotals(all []backlog, from, to time.Time) {
	lag, withoutCommit := make(map[string]float64), make(map[string]float64)
	var allLag, allWithoutCommit float64
	for _, g := range all {
		if g.Err != nil || g.OffsetsErr != nil || len(g.lags) == 0 {
			lag[g.Name], withoutCommit[g.Name] = math.NaN(), math.NaN()
			continue
		}
		total := g.Total(g.lags)
		lag[g.Name], withoutCommit[g.Name] = float64(total.Lag), float64(total.WithoutCommit)
		allLag += lag[g.Name]
		allWithoutCommit += withoutCommit[g.Name]
	}
	w.tables[groupCommittedLag].Add(from, to, lag)
	w.tables[groupWithoutCommit].Add(from, to, withoutCommit)
	w.tables[clusterCommittedLag].Add(from, to, map[string]float64{"": allLag})
	w.tables[clusterWithoutCommit].Add(from, to, map[string]float64{"": allWithoutCommit})
}

// sawFlows takes the flows of the mirror.
func (w *watch) sawFlows(flows []Flow, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	from, ok := since(&w.flowsAt, now)
	if !ok {
		return
	}
	lag, delay := make(map[string]float64), make(map[string]float64)
	for _, f := range flows {
		if lag[f.name()], delay[f.name()] = math.NaN(), math.NaN(); f.Err != nil {
			continue
		}
		if delay[f.name()] = f.Behind.Seconds(); f.Records != nil {
			lag[f.name()] = float64(*f.Records)
		}
	}
	w.tables[flowLag].Add(from, now, lag)
	w.tables[flowDelay].Add(from, now, delay)
}

// sawBrokers remembers the addresses of brokers.
func (w *watch) sawBrokers(brokers []kadm.BrokerDetail) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.brokers == nil {
		w.brokers = make(map[int32]kadm.BrokerDetail)
	}
	for _, b := range brokers {
		w.brokers[b.NodeID] = b
	}
}

func (w *watch) broker(id int32) (kadm.BrokerDetail, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	b, seen := w.brokers[id]
	return b, seen
}

// pace returns a copy of what is known of a group's commits, and its condition.
func (w *watch) pace(g backlog) (line paceLine) {
	w.mu.Lock()
	defer w.mu.Unlock()
	pace := w.paces[g.Name]
	if pace == nil {
		pace = new(groups.Pace)
	}
	line.Finding, line.WatchedSince, line.LastCommit = pace.Assess(g.Group, g.lags), millis(pace.Since), millis(pace.LastCommit)
	if speed, known := pace.Speed(); known && len(g.lags) > 0 {
		line.Rate = &speed
	}
	return line
}

// paceLine is how a group has moved while the console has watched it. Unknown values are null.
type paceLine struct {
	Finding      *groups.Finding `json:"finding"`
	Rate         *float64        `json:"rate"` // records committed a second
	LastCommit   *int64          `json:"lastCommit"`
	WatchedSince *int64          `json:"watchedSince"`
}

func millis(t time.Time) *int64 {
	if t.IsZero() {
		return nil
	}
	return new(t.UnixMilli())
}

// knows is false for a group that does not exist, such as that of a sink that has never started. The history has 0 for any name.
func (w *watch) knows(m measure, name string) bool {
	return !slices.Contains([]measure{groupRead, groupLag, groupCommittedLag, groupWithoutCommit, groupDelay}, m) || w.paces[name] != nil
}

// recent returns the mean of the last half minute, or nil.
func (w *watch) recent(m measure, name string) *float64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if mean := w.tables[m].Recent(name, time.Now()); !math.IsNaN(mean) && w.knows(m, name) {
		return &mean
	}
	return nil
}

func mayHaveLag(l groups.Lag) bool { return l.Behind == nil || *l.Behind > 0 }
