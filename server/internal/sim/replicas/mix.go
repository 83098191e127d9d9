package replicas

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/logdir/cleaner"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/tier"
)

// mix is the combination of topic settings, producers and faults that a seed chooses for a run.
type mix struct {
	factor, minISR                                   int
	compacted, tiered, transactional, unclean, cache bool
	// inside is true if the settings and the faults stay inside the fault model (inside_model.go).
	inside bool
	// tieredLater is true if a tiered topic is created without tiering.
	tieredLater bool
	// lasting is true if the faults last for many seconds, and each node draws its timeouts (progress.go).
	lasting bool
	// slow is true if the run has slow events (slow.go).
	slow bool
	// wary is true if the brokers have unclean.shutdown.trust.enable=false.
	wary bool
	// withoutELR is true if the cluster has no eligible leader replicas.
	withoutELR bool
	// mixedReleases is true if each start of a broker draws whether it runs 0.10.0.
	mixedReleases bool
	// unexcused is true if a restored disk excuses no loss, even if the controller cannot notice it (outside_model.go).
	unexcused bool
	// unmanned is true if no operator acts.
	unmanned bool
	// acksOne is how many of four records are written with acks=1.
	acksOne int
	// calm is a factor that stretches the pauses between faults, so that some runs are mostly about the operator.
	calm time.Duration
	// stores are the object storages by their names.
	stores map[string]*tier.Memory
	// forgets is nil unless a drawn topic loses its tombstones and markers within the run.
	forgets *forgetting
	// aging has the settings of a topic whose records and tombstones expire within the run; nil for any other.
	aging map[string]string
}

// RunDrawn runs one seed, which also draws the kind of the topic, the acks of the producers, and what an operator does besides the
// faults. Of the options only DrawsSettings and the planted bugs count.
func RunDrawn(seed uint64, o Options) (Report, error) {
	w := newWorld(new(timeline), seed, o.ofMix())
	w.drawMix()
	w.drawWary(seed%8 == 7)
	return w.outcome(seed, w.drawnStory)
}

// ofMix returns the options of a run that draws its mix.
func (o Options) ofMix() Options {
	return Options{Balances: true, RecordsOnly: true, DrawsSettings: o.DrawsSettings, Broken: o.Broken, Bug: o.Bug}
}

func (w *world) drawMix() {
	m := &mix{factor: 1 + w.rng.IntN(3), acksOne: 2 * w.rng.IntN(3), calm: 1 << (2 * w.rng.IntN(3)),
		stores: map[string]*tier.Memory{}}
	m.minISR = 1 + w.rng.IntN(min(m.factor, 2))
	m.tiered = w.one(3)
	m.compacted = !m.tiered && w.one(2) // as in Kafka, a topic cannot be both
	m.transactional, m.unclean, m.cache = w.one(3), w.one(3), w.one(4)
	w.one(6) // without this unused draw, each recorded seed would give another scenario
	m.slow = w.side.IntN(2) == 0
	if m.compacted && m.slow {
		m.forgets, m.factor = w.drawForgetting(), max(m.factor, 2)
		m.transactional, m.unclean = w.side.IntN(2) == 0, w.side.IntN(2) == 0
	}
	w.mix, w.Brokers = m, m.factor+w.rng.IntN(2)
	w.report.Mix = m.String()
	w.note("the seed draws: %s", w.report.Mix)
}

// drawWary gives the brokers of a run unclean.shutdown.trust.enable=false. It draws no random number, so that the other draws of the seed stay.
func (w *world) drawWary(wary bool) {
	if wary {
		w.mix.wary = true
		w.report.Mix = w.mix.String()
		w.note("the brokers do not trust an unclean stop")
	}
}

// varyElections gives a run the settings that matter to elections after a crash. Eight successive variants have min.insync.replicas of 1
// and 2, each twice with ELR, once without, and once with mixed releases.
func (m *mix) varyElections(variant uint64) {
	m.minISR, m.withoutELR, m.mixedReleases = 1+int(variant%2), variant/2%4 == 3, variant/2%4 == 1
}

func (m *mix) String() string {
	words := []string{fmt.Sprintf("replicas=%d", m.factor), fmt.Sprintf("min.insync.replicas=%d", m.minISR),
		fmt.Sprintf("acks1=%d/4", m.acksOne)}
	for word, drawn := range map[string]bool{
		"compacted": m.compacted, "tiered": m.tiered, "transactional": m.transactional, "unclean": m.unclean, "cache": m.cache,
		"slow": m.slow, "wary": m.wary, "forgets": m.forgets != nil, "tiered-later": m.tieredLater,
		"without-elr": m.withoutELR, "mixed-releases": m.mixedReleases,
	} {
		if drawn {
			words = append(words, word)
		}
	}
	slices.Sort(words[3:])
	return strings.Join(words, " ")
}

func (w *world) drawnStory() {
	w.boot()
	w.run(time.Second)
	w.head.createTopic()
	w.chaos = true
	for p := range int32(partitions) {
		w.produce(p)
		w.consume(p)
	}
	w.probeStart()
	w.head.spread()
	if !w.mix.unmanned {
		w.after(w.between(100*time.Millisecond, 2*time.Second), w.operate)
	}
	w.after(w.between(0, w.mix.calm*300*time.Millisecond), w.harm)
	if w.mix.slow {
		w.after(w.sideBetween(200*time.Millisecond, 2*time.Second), w.slowly)
		w.run(slowChaosFor)
	} else {
		w.run(chaosFor)
	}
	w.endFaults()
	w.correctFile()
	w.after(comparisonTimeout, w.endUndecidedComparisons)
	w.finishDrawn()
}

// finishDrawn waits until the restored cluster is at rest, and checks what it has kept.
func (w *world) finishDrawn() {
	w.awaitWrites()
	w.await(w.converged)
	w.rest = true
	w.run(w.now + restFor)
	w.await(w.settled)
	for p := range int32(partitions) {
		if w.failure == nil {
			w.checkDrawn(p)
		}
	}
}

// topicConfigs returns the settings of the topic. Segments are small, and only aging depends on the wall clock.
func (m *mix) topicConfigs() (configs []wire.CreateTopicsRequestConfigs) {
	const year = "31536000000"
	set := map[string]string{
		"min.insync.replicas": strconv.Itoa(m.minISR), "unclean.leader.election.enable": strconv.FormatBool(m.unclean),
		"internal.segment.bytes": "3000", "segment.ms": year + "00", "retention.ms": "-1", "file.delete.delay.ms": year,
	}
	if m.compacted {
		set["cleanup.policy"], set["min.cleanable.dirty.ratio"] = "compact", "0.1"
	}
	if m.tiered {
		set["remote.storage.enable"], set["local.retention.bytes"] = strconv.FormatBool(!m.tieredLater), "1"
	}
	if m.cache {
		set["durability"] = "cache"
	}
	if m.lasting { // a response has records of one segment, and a follower on a thin line must be able to keep up
		set["internal.segment.bytes"] = "1000000"
	}
	if m.forgets != nil {
		m.forgets.configure(set)
	}
	maps.Copy(set, m.aging)
	for _, name := range slices.Sorted(maps.Keys(set)) {
		configs = append(configs, wire.CreateTopicsRequestConfigs{Name: name, Value: config.Value(set[name])})
	}
	return configs
}

// file is the properties file of a broker, as far as it differs from that of the others.
type file struct {
	what   string // for the transcript; "" for the right file
	values map[string]string
	// noStore turns object storage off. store names another one.
	noStore bool
	store   string
}

// wrongFiles are the mistakes of an operator.
var wrongFiles = []file{
	{what: "no object storage", noStore: true},
	{what: "another bucket", store: "other"},
	{what: "a short retention", values: map[string]string{"log.retention.bytes": "1"}},
	{what: "compaction as its default", values: map[string]string{"log.cleanup.policy": "compact"}},
}

// drawWrongFile draws a mistake; for a tiered topic one of the first two, which concern object storage.
func (w *world) drawWrongFile() file {
	if w.mix.tiered {
		return wrongFiles[w.rng.IntN(2)]
	}
	return wrongFiles[w.rng.IntN(len(wrongFiles))]
}

// location names the object storage; "" if there is none.
func (f *file) location() string {
	if f.noStore {
		return ""
	}
	return "s3://bucket" + f.store
}

var (
	topicKeys  = config.NewTable(slices.Concat(controller.TopicKeys(), replica.TopicKeys(), commitlog.TopicKeys())...)
	brokerKeys = config.NewTable(slices.Concat(controller.BrokerKeys(), replica.BrokerKeys(), commitlog.BrokerKeys(),
		tier.BrokerKeys())...)
)

// controllerFile lets the controller accept tiered topics, and elect preferred leaders within a run.
var controllerFile = map[string]string{"remote.log.storage.system.enable": "true", "leader.imbalance.check.interval.seconds": "1"}

func (n *node) layers() []config.Layer {
	return []config.Layer{{Source: config.SourceStaticBroker, Values: n.file.values}, {Source: config.SourceStaticBroker, Values: n.w.drawn}}
}

// settings returns those of a topic on this broker, as server does.
func (n *node) settings(image *metadata.Image, name string) (commitlog.Config, replica.TopicConfig) {
	layers := append([]config.Layer{{Source: config.SourceTopic, Values: image.Config(topicResource, name)}}, n.layers()...)
	get := func(key string) string {
		value, _ := topicKeys.Effective(key, layers...)
		return value
	}
	log, err := commitlog.ParseConfig(get)
	if err != nil {
		panic(err)
	}
	own, err := replica.ParseTopicConfig(get)
	if err != nil {
		panic(err)
	}
	return log, own
}

// equip gives a broker its object storage, and has retention, compaction and tiering run often.
func (n *node) equip(o *replica.Options) {
	const often = 300 * time.Millisecond
	o.Broker.RetentionCheckInterval, o.Broker.Tier.Interval = often, often
	o.Broker.DistrustsUncleanStop = n.w.mix.wary
	c, err := cleaner.ParseConfig(n.w.setting)
	if err != nil {
		panic(err)
	}
	c.Backoff, c.MaxExtraTombstoneRetention = often, time.Second
	if f := n.w.mix.forgets; f != nil {
		f.equip(n, o, &c)
	}
	o.Cleaner = func(*metadata.Image) cleaner.Config { return c }
	at, stores := n.file.location(), n.w.mix.stores
	if at == "" || stores == nil {
		return
	}
	if stores[at] == nil {
		stores[at] = tier.NewMemory()
	}
	n.tier = tier.New(tier.Options{Store: stores[at], ClusterID: clusterID})
	o.Tier = n.tier
}
