// Package metrics produces the Prometheus metrics of a node, under the names that the usual exporters give to those of Kafka.
package metrics

import (
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	dto "github.com/prometheus/client_model/go"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/finding"
	exposition "github.com/millrace-io/millrace/internal/system/metrics"
	"github.com/millrace-io/millrace/server/internal/broker"
	"github.com/millrace-io/millrace/server/internal/observe"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// Collector collects the metrics from the parts of a node. Only the request counters exist solely for metrics.
type Collector struct {
	options  observe.Options
	node     observe.Node
	findings func() []finding.Finding
	progress func() map[string]observe.Progress
	mutes    func() []finding.Mute
	registry func() *prometheus.Registry // created when it is first needed
	started  time.Time
	requests requestFigures
	lags     *lagTimes
	recent   *recent
	// querySlot holds a token while the groups are asked for their metrics.
	querySlot chan struct{}
	// lagging has the groups with a lag. Without it: 1. a weekly job has not committed for a day, 2. its coordinator stops watching it,
	// 3. a mute of several groups no longer gives it a series, and its lag raises the alert.
	lagging atomic.Pointer[[]string]
}

// New returns the collector of a node whose memory budget exists. findings returns the current findings of the node,
// progress the assessments of its groups, and mutes the mutes in force.
func New(node observe.Node, findings func() []finding.Finding, progress func() map[string]observe.Progress, mutes func() []finding.Mute) *Collector {
	f := &Collector{
		options: node.Parts().Options, node: node, findings: findings, progress: progress, mutes: mutes,
		started: time.Now(), querySlot: make(chan struct{}, 1),
		recent: newRecent(sample{at: time.Now(), cpu: cpuTime()}),
		lags: &lagTimes{timestamp: func(topic string, partition int32, offset int64) (int64, bool, error) {
			return node.Parts().Replicas.TimestampAt(topic, partition, offset)
		}},
	}
	f.registry = sync.OnceValue(func() *prometheus.Registry {
		r := prometheus.NewRegistry()
		r.MustRegister(f, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
		return r
	})
	return f
}

// Gather returns the metrics of the node, the Go runtime and the process.
func (f *Collector) Gather() ([]*dto.MetricFamily, error) { return f.registry().Gather() }

// WritePage writes the page /metrics for a support bundle, also on a node without an HTTP port. It omits the metrics of users, whom a
// bundle does not name, and a metric that cannot be collected.
func (f *Collector) WritePage(w io.Writer) error {
	families, err := f.Gather()
	if len(families) == 0 {
		return err
	}
	return exposition.WriteGathered(w, withoutUsers(families))
}

// ObserveRequest counts a request that has been answered.
func (f *Collector) ObserveRequest(key wire.APIKey, took time.Duration) {
	f.requests.observe(key, took)
}

// desc describes one metric.
func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, labels, nil)
}

// socketDesc describes a figure of Kafka's MBean socket-server-metrics under both names that exporters give it. Dashboards ask for either.
func socketDesc(name, help string) [2]*prometheus.Desc {
	return [2]*prometheus.Desc{desc("kafka_server_socketservermetrics_"+name, help, "listener"), desc("kafka_server_socket_server_metrics_"+name, help, "listener")}
}

// The figures by subject. Counters end in _total.
var (
	topicMessagesIn    = desc("kafka_server_brokertopicmetrics_messagesin_total", "Records written by producers.", "topic")
	topicBytesIn       = desc("kafka_server_brokertopicmetrics_bytesin_total", "Bytes of record batches written by producers.", "topic")
	topicBytesOut      = desc("kafka_server_brokertopicmetrics_bytesout_total", "Bytes of record batches sent to consumers.", "topic")
	topicProduce       = desc("kafka_server_brokertopicmetrics_totalproducerequests_total", "Partitions written to by produce requests.", "topic")
	topicFetch         = desc("kafka_server_brokertopicmetrics_totalfetchrequests_total", "Partitions read from by fetch requests.", "topic")
	topicFailedProduce = desc("kafka_server_brokertopicmetrics_failedproducerequests_total", "Writes to partitions that were refused.", "topic")
	topicFailedFetch   = desc("kafka_server_brokertopicmetrics_failedfetchrequests_total", "Reads of partitions that were refused.", "topic")

	logEndOffset   = desc("kafka_log_log_logendoffset", "Offset that the next record gets.", "topic", "partition")
	logStartOffset = desc("kafka_log_log_logstartoffset", "Offset of the first record.", "topic", "partition")
	logSize        = desc("kafka_log_log_size", "Bytes of the log's segments.", "topic", "partition")
	logSegments    = desc("kafka_log_log_numlogsegments", "Segments of the log.", "topic", "partition")
	logProducers   = desc("millrace_log_producer_ids", "Producer ids that the log remembers; 0 while it is idle.", "topic", "partition")
	highWatermark  = desc("kafka_cluster_partition_highwatermark", "Offset up to which consumers may read.", "topic", "partition")
	underMinISR    = desc("kafka_cluster_partition_underminisr", "1 when the partition has fewer in-sync replicas than min.insync.replicas.",
		"topic", "partition")
	atMinISR     = desc("kafka_cluster_partition_atminisr", "1 when the partition has exactly min.insync.replicas in-sync replicas.", "topic", "partition")
	replicaCount = desc("kafka_cluster_partition_replicascount", "Replicas that are assigned to the partition.", "topic", "partition")

	partitionCount   = desc("kafka_server_replicamanager_partitioncount", "Replicas on this node.")
	leaderCount      = desc("kafka_server_replicamanager_leadercount", "Partitions that this node leads.")
	offlineReplicas  = desc("kafka_server_replicamanager_offlinereplicacount", "Replicas on this node that are offline.")
	underMinISRCount = desc("kafka_server_replicamanager_underminisrpartitioncount",
		"Partitions led here with fewer in-sync replicas than min.insync.replicas.")
	atMinISRCount   = desc("kafka_server_replicamanager_atminisrpartitioncount", "Partitions led here with exactly min.insync.replicas in-sync replicas.")
	underReplicated = desc("kafka_server_replicamanager_underreplicatedpartitions", "Partitions led here with fewer in-sync replicas than replicas.")
	producerIDs     = desc("kafka_server_replicamanager_produceridcount", "Producer ids that the logs in use remember, summed over them.")
	spillBytes      = desc("millrace_log_producer_spill_bytes", "Bytes of disk for producer ids beyond 512 per log. No log size metric includes them.")
	offlineDirs     = desc("kafka_log_logmanager_offlinelogdirectorycount", "Log directories that are offline.")
	logBytes        = desc("kafka_log_logmanager_size", "Bytes of all logs on this node.")
	brokerState     = desc("kafka_server_kafkaserver_brokerstate",
		"State of the broker as Kafka numbers it: 1 starting, 2 recovery, 3 running, 6 pending controlled shutdown, 7 shutting down.")
	appliedOffset    = desc("kafka_server_broker_metadata_metrics_last_applied_record_offset", "Offset of the last metadata record that this node has applied.")
	activeController = desc("kafka_controller_kafkacontroller_activecontrollercount", "1 when this node is the active controller.")
	controllerEpoch  = desc("kafka_controller_kafkacontroller_epoch", "Leader epoch of the metadata quorum.")
	timedOutBeats    = desc("kafka_controller_kafkacontroller_timedoutbrokerheartbeatcount",
		"Brokers that this node, as the active controller, fenced because their heartbeats timed out.")
	uncleanElections = desc("kafka_controller_controllerstats_uncleanleaderelections_total",
		"Leaders that this node, as the active controller, elected although they were not in sync; records may have been lost.")
	activeBrokers     = desc("kafka_controller_kafkacontroller_activebrokercount", "Registered brokers that are not fenced.")
	fencedBrokers     = desc("kafka_controller_kafkacontroller_fencedbrokercount", "Registered brokers that are fenced.")
	globalTopics      = desc("kafka_controller_kafkacontroller_globaltopiccount", "Topics of the cluster.")
	globalPartitions  = desc("kafka_controller_kafkacontroller_globalpartitioncount", "Partitions of the cluster.")
	offlinePartitions = desc("kafka_controller_kafkacontroller_offlinepartitionscount", "Partitions of the cluster without a leader.")
	dirOffline        = desc("kafka_log_logmanager_logdirectoryoffline", "1 when the log directory is offline.", "log_directory")
	dirFull           = desc("millrace_log_directory_full", "1 while writes to the log directory are refused because its disk is full.", "log_directory")
	dirRounds         = desc("millrace_log_directory_sync_rounds_total", "Rounds of group commit; the logs synced in them are in synced_logs_total.",
		"log_directory")
	dirSynced      = desc("millrace_log_directory_synced_logs_total", "Logs that were fsynced in rounds of group commit.", "log_directory")
	dirDamage      = desc("millrace_log_directory_damage_total", "Corrupt ranges that log recovery and the scrubber have found.", "log_directory")
	dirTruncations = desc("millrace_log_directory_committed_cuts_total",
		"Times that a follower has truncated possibly committed records, or emptied its log to re-replicate it. The records are kept for a day.",
		"log_directory")
	dirScrubbed  = desc("millrace_log_directory_scrubbed_bytes_total", "Bytes of the log directory that the scrubber has checked.", "log_directory")
	dirScrubPass = desc("millrace_log_directory_scrub_pass_seconds",
		"How long the scrubber needs to read all logs of the log directory at its rate. It is 0 until the first pass begins.", "log_directory")
	dirSyncs = desc("millrace_log_directory_sync_seconds",
		"The fsync time of a round of group commit. Acknowledgements with durability=disk wait for it.", "log_directory")
	dirFree  = desc("millrace_log_directory_free_bytes", "Bytes that are free on the file system of the log directory.", "log_directory")
	dirTotal = desc("millrace_log_directory_total_bytes", "Size of the file system of the log directory.", "log_directory")
	dirHeld  = desc("millrace_log_directory_held_bytes",
		"Bytes of memory with appends that are in the journal and not yet written to the files of their logs.", "log_directory")
	uncleanableCount = desc("kafka_log_logcleanermanager_uncleanable_partitions_count",
		"Logs of compacted topics that cannot be compacted; millrace_log_uncleanable names them.", "log_directory")
	uncleanableBytes = desc("kafka_log_logcleanermanager_uncleanable_bytes", "Bytes of these logs.", "log_directory")
	uncleanable      = desc("millrace_log_uncleanable", "1 for each log that cannot be compacted; the broker's log says why.", "topic", "partition")
	uncompacted      = desc("millrace_log_uncompacted_bytes", "Bytes of a log of a compacted topic that are not compacted.", "topic", "partition")
	cleanerDirty     = desc("kafka_log_logcleanermanager_max_dirty_percent", "The uncompacted percentage of the cleanable part of the dirtiest log.")
	cleanerIdle      = desc("kafka_log_logcleanermanager_time_since_last_run_ms", "Milliseconds since a log was last compacted, or since the start.")
	cleanerDelay     = desc("kafka_log_logcleaner_max_compaction_delay_secs", "For how long a record has been uncompacted beyond max.compaction.lag.ms.")
	cleanerKeys      = desc("kafka_log_logcleaner_max_buffer_utilization_percent",
		"How full the deduplication buffer was in the last pass of compaction; at 100 a log takes several passes.")
	cleanerRecopy     = desc("kafka_log_logcleaner_cleaner_recopy_percent", "Bytes that the last pass of compaction has written, of those that it has read.")
	cleanerTime       = desc("kafka_log_logcleaner_max_clean_time_secs", "Seconds that the last pass of compaction took.")
	cleanerRead       = desc("millrace_log_cleaner_read_bytes_total", "Bytes that compaction has read.")
	cleanerWritten    = desc("millrace_log_cleaner_written_bytes_total", "Bytes that compaction has written.")
	sessionCount      = desc("kafka_server_fetchsessioncache_numincrementalfetchsessions", "Incremental fetch sessions.")
	sessionPartitions = desc("kafka_server_fetchsessioncache_numincrementalfetchpartitionscached", "Partitions in incremental fetch sessions.")
	snapshotAge       = desc("kafka_server_snapshotemitter_latestsnapshotgeneratedagems",
		"Milliseconds since the newest snapshot of the metadata, or since the start.")
	snapshotBytes = desc("kafka_server_snapshotemitter_latestsnapshotgeneratedbytes",
		"Bytes of the newest snapshot of the metadata that was written since the start.")
	acceptedCount = socketDesc("connection_creation_total", "Connections that were accepted.")
	rejectedCount = socketDesc("failed_authentication_total", "Clients whose authentication failed.")
	refusedCount  = desc("millrace_listener_connections_refused_total", "Connections that max.connections.per.ip refused.", "listener")
	evictedCount  = desc("millrace_listener_connections_evicted_total",
		"Connections that were closed because there were more than max.connections.", "listener")
	blockedSeconds = desc("kafka_network_acceptor_blocked_seconds_total",
		"Time in which a listener accepted nothing because of a limit of connections.", "listener")
	listenerBytesIn  = socketDesc("incoming_byte_total", "Bytes of requests.")
	listenerBytesOut = socketDesc("outgoing_byte_total", "Bytes of responses.")
	requestFailed    = desc("kafka_network_requestmetrics_failed_total", "Requests whose failure closed their connection.", "listener", "request")
	connectionCount  = socketDesc("connection_count", "Open connections of a listener.")
	memoryUsed       = desc("millrace_memory_used_bytes", "Bytes of the memory budget that are in use.")
	memoryPooled     = desc("millrace_memory_pooled_bytes", "Bytes of free buffers that the node keeps for later requests.")
	memoryBudget     = desc("millrace_memory_budget_bytes", "The memory budget.")
	memoryWaits      = desc("millrace_memory_waits_total", "How often a request had to wait for memory of the budget.")
	memoryRefusals   = desc("millrace_memory_refusals_total", "How often the budget refused memory; the caller then waited, did without it, or failed.")
	uptime           = desc("millrace_uptime_seconds", "Seconds since the node was started.")
	buildInfo        = desc("millrace_build_info", "1; its labels say which build runs, and the release of Apache Kafka that it matches.", "version", "kafka")

	requestCount   = desc("kafka_network_requestmetrics_requests_total", "Requests that were answered.", "request")
	requestSeconds = desc("kafka_network_requestmetrics_totaltime_seconds",
		"Time from the last byte of a request until its response is handed over for sending.", "request")
)

// Describe sends nothing: what there is depends on the topics.
func (f *Collector) Describe(chan<- *prometheus.Desc) {}

// Collect reads every figure of the node. Those of a component that has not started are zero.
func (f *Collector) Collect(out chan<- prometheus.Metric) {
	count, gauge := into(out)
	gauge(buildInfo, 1, f.options.Version, f.options.KafkaLevel)
	gauge(uptime, time.Since(f.started).Seconds())
	memory := f.node.Parts().Budget.Stats()
	gauge(memoryUsed, float64(memory.InUse))
	gauge(memoryPooled, float64(memory.Idle))
	gauge(memoryBudget, float64(memory.Limit))
	count(memoryWaits, memory.Waits)
	count(memoryRefusals, memory.Refusals)
	collectUsers(out, f.node.Parts().Census)
	collectSchemas(out, f.node.Parts().Schemas)
	if b := f.node.Parts().Broker; b != nil {
		gauge(brokerState, brokerStates[b.State()])
	} else if f.options.IsBroker {
		gauge(brokerState, brokerStates[broker.Starting])
	}
	f.collectCluster(out, f.collectReplicas(out))
	if f.node.Serving() {
		f.collectListeners(out)
		f.collectRecent(out)
	}
	f.requests.collect(out)
	if f.collectInTime(out, f.collectCoordinators) {
		gauge(coordinatorsLate, 0)
	} else {
		gauge(coordinatorsLate, 1)
	}
	f.collectFindings(out)
}

// replicas returns those of a broker that serves, else nil.
func (f *Collector) replicas() *replica.Manager {
	if !f.node.Serving() {
		return nil
	}
	return f.node.Parts().Replicas
}

// collectReplicas reads the replicas of this node, and returns how many are online.
func (f *Collector) collectReplicas(out chan<- prometheus.Metric) (online int) {
	_, gauge := into(out)
	var replicas, leaders, atMin, underMin, under, sessions, cached, producers int
	var size, spilled int64
	offline := len(f.node.Parts().UnusableDirs)
	if r := f.replicas(); r != nil {
		image := f.node.Parts().Loader.Image()
		detailed := f.options.PartitionMetrics || image.NumPartitions() <= maxDetailedPartitions
		collectTopology(out, image, f.options.NodeID, detailed)
		for t := range r.Topics() {
			collectTopic(out, &t, &topicCounters)
			if detailed {
				collectTopic(out, &t, &reporterTopicCounters)
			}
		}
		collectDirs(out, r)
		collectCleaner(out, r, f.started)
		collectTiers(out, r)
		offline += len(r.OfflineDirs())
		sessions, cached = r.FetchSessions()
		copies := copyFigures{}
		defer f.collectLinks(out, copies)
		for p := range r.Partitions() {
			copies.add(p.Topic, p.Link)
			replicas++
			if p.Online {
				online++
			}
			size += p.Size
			producers += p.ProducerIDs
			spilled += p.SpillBytes
			if p.Leader && p.Online { // as with Kafka, one whose log is gone is not led, whatever the metadata says
				leaders++
				if p.AtMinISR {
					atMin++
				}
				if p.UnderMinISR {
					underMin++
				}
				if p.UnderReplicated {
					under++
				}
			}
			if detailed {
				collectPartition(out, &p, f.options.PartitionMetrics)
			}
		}
	}
	gauge(partitionCount, float64(replicas))
	gauge(leaderCount, float64(leaders))
	gauge(atMinISRCount, float64(atMin))
	gauge(underMinISRCount, float64(underMin))
	gauge(underReplicated, float64(under))
	gauge(logBytes, float64(size))
	gauge(producerIDs, float64(producers))
	gauge(spillBytes, float64(spilled))
	gauge(offlineDirs, float64(offline))
	gauge(sessionCount, float64(sessions))
	gauge(sessionPartitions, float64(cached))
	return online
}

var topicCounters = [...]*prometheus.Desc{topicMessagesIn, topicBytesIn, topicBytesOut, topicProduce, topicFetch, topicFailedProduce, topicFailedFetch}

func collectTopic(out chan<- prometheus.Metric, t *replica.TopicStats, names *[len(topicCounters)]*prometheus.Desc) {
	labels := labelled("topic", t.Topic)
	for i, n := range [...]int64{t.MessagesIn, t.BytesIn, t.BytesOut, t.ProduceRequests, t.FetchRequests, t.FailedProduce, t.FailedFetch} {
		m := &counted{series: series{names[i], labels}, n: float64(n)}
		m.Value = &m.n
		out <- m
	}
}

// partitionGauges returns the function that sends the gauges of one partition.
func partitionGauges(out chan<- prometheus.Metric, topic string, partition int) func(*prometheus.Desc, float64) {
	labels := labelled("partition", strconv.Itoa(partition), "topic", topic)
	return func(d *prometheus.Desc, n float64) {
		m := &gauged{series: series{d, labels}, n: n}
		m.Value = &m.n
		out <- m
	}
}

// collectPartition sends the metrics of a replica that dashboards use, or all of them.
func collectPartition(out chan<- prometheus.Metric, p *replica.PartitionStats, all bool) {
	gauge := partitionGauges(out, p.Topic, int(p.Partition))
	gauge(logSize, float64(p.Size))
	if p.Leader {
		gauge(underMinISR, truth(p.UnderMinISR))
		gauge(atMinISR, truth(p.AtMinISR))
		gauge(replicaCount, float64(p.Replicas))
	}
	if p.Leader && p.Online {
		gauge(partitionNewest, float64(p.HighWatermark))
		gauge(partitionOldest, float64(p.Start))
	}
	if !all {
		return
	}
	gauge(logEndOffset, float64(p.End))
	gauge(logStartOffset, float64(p.Start))
	gauge(logSegments, float64(p.Segments))
	gauge(logProducers, float64(p.ProducerIDs))
	if p.Uncompacted >= 0 {
		gauge(uncompacted, float64(p.Uncompacted))
	}
	if p.Leader {
		gauge(highWatermark, float64(p.HighWatermark))
	}
}

// series is what the figures of a topic or a partition have in common. A node may have hundreds of thousands of them: they share their
// labels, and each is one allocation. The library's own metrics copy, sort and check the labels of each.
type series struct {
	desc   *prometheus.Desc
	labels []*dto.LabelPair
}

// Desc implements prometheus.Metric.
func (s *series) Desc() *prometheus.Desc { return s.desc }

type counted struct {
	series
	dto.Counter
	n float64
}

// Write implements prometheus.Metric.
func (c *counted) Write(m *dto.Metric) error {
	m.Label, m.Counter = c.labels, &c.Counter
	return nil
}

type gauged struct {
	series
	dto.Gauge
	n float64
}

// Write implements prometheus.Metric.
func (g *gauged) Write(m *dto.Metric) error {
	m.Label, m.Gauge = g.labels, &g.Gauge
	return nil
}

// labelled makes labels of names and values. The names are in their order, and the values UTF-8, as those of topics are.
func labelled(pairs ...string) []*dto.LabelPair {
	labels := make([]*dto.LabelPair, len(pairs)/2)
	for i := range labels {
		labels[i] = &dto.LabelPair{Name: &pairs[2*i], Value: &pairs[2*i+1]}
	}
	return labels
}

func collectDirs(out chan<- prometheus.Metric, r *replica.Manager) {
	count, gauge := into(out)
	for _, d := range r.Dirs() {
		gauge(dirOffline, truth(d.Offline), d.Path)
		gauge(dirFull, truth(d.Full), d.Path)
		count(dirRounds, d.SyncRounds, d.Path)
		count(dirSynced, d.SyncedLogs, d.Path)
		count(dirDamage, d.Damage, d.Path)
		count(dirTruncations, d.CommittedTruncations, d.Path)
		count(dirScrubbed, d.Scrubbed, d.Path)
		gauge(dirScrubPass, d.ScrubPassSeconds, d.Path)
		gauge(dirHeld, float64(d.BufferedBytes), d.Path)
		out <- prometheus.MustNewConstHistogram(dirSyncs, d.Syncs.Count, d.Syncs.Seconds, d.Syncs.Buckets, shown([]string{d.Path})...)
		if d.Free >= 0 {
			gauge(dirFree, float64(d.Free), d.Path)
			gauge(dirTotal, float64(d.Total), d.Path)
		}
	}
}

// collectCleaner reads the figures of compaction.
func collectCleaner(out chan<- prometheus.Metric, r *replica.Manager, started time.Time) {
	count, gauge := into(out)
	s := r.Cleaner()
	if s.LastRun.IsZero() {
		s.LastRun = started
	}
	gauge(cleanerDirty, 100*s.MaxDirty)
	gauge(cleanerDelay, s.MaxDelay.Seconds())
	gauge(cleanerIdle, float64(time.Since(s.LastRun).Milliseconds()))
	gauge(cleanerKeys, 100*s.KeysUsed)
	gauge(cleanerRecopy, 100*s.Recopied)
	gauge(cleanerTime, s.Took.Seconds())
	count(cleanerRead, s.Read)
	count(cleanerWritten, s.Written)
	for _, d := range s.Dirs {
		gauge(uncleanableCount, float64(len(d.Uncleanable)), d.Path)
		gauge(uncleanableBytes, float64(d.UncleanableBytes), d.Path)
		for _, p := range d.Uncleanable {
			gauge(uncleanable, 1, p.Topic, strconv.Itoa(int(p.Partition)))
		}
	}
}

func (f *Collector) collectListeners(out chan<- prometheus.Metric) {
	count, gauge := into(out)
	for _, l := range f.node.Parts().Listeners {
		s := l.Stats()
		count(refusedCount, s.Refused, l.Name())
		count(evictedCount, s.Evicted, l.Name())
		out <- prometheus.MustNewConstMetric(blockedSeconds, prometheus.CounterValue, s.Blocked.Seconds(), l.Name())
		var in, sent int64
		for _, api := range s.APIs {
			in, sent = in+api.BytesIn, sent+api.BytesOut
			if api.Failed > 0 {
				count(requestFailed, api.Failed, l.Name(), api.Key.String())
			}
		}
		for i := range connectionCount {
			gauge(connectionCount[i], float64(s.Open), l.Name())
			count(acceptedCount[i], s.Accepted, l.Name())
			count(rejectedCount[i], s.Rejected, l.Name())
			count(listenerBytesIn[i], in, l.Name())
			count(listenerBytesOut[i], sent, l.Name())
		}
	}
}

// into returns what puts counters and gauges among the figures.
func into(out chan<- prometheus.Metric) (count func(d *prometheus.Desc, n int64, labels ...string), gauge func(d *prometheus.Desc, n float64, labels ...string)) {
	count = func(d *prometheus.Desc, n int64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), shown(labels)...)
	}
	gauge = func(d *prometheus.Desc, n float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, n, shown(labels)...)
	}
	return count, gauge
}

// shown makes labels of texts that clients choose, such as the names of groups: those need not be UTF-8, and figures do.
func shown(labels []string) []string {
	for i, text := range labels {
		if !utf8.ValidString(text) {
			labels[i] = strings.Trim(strconv.Quote(text), `"`)
		}
	}
	return labels
}

// collectCluster reads the figures of the whole cluster from the quorum and the newest image. Every node has the image, so every node
// reports the controller's figures.
func (f *Collector) collectCluster(out chan<- prometheus.Metric, online int) {
	count, gauge := into(out)
	nodeID, serves := f.options.NodeID, f.node.Serving()
	leader, epoch := kafka.NoNode, kafka.NoEpoch
	var timedOut, unclean int64
	if serves {
		leader, epoch = f.node.Parts().Quorum.Leader()
		if f.node.Parts().Controller != nil {
			timedOut, unclean = f.node.Parts().Controller.TimedOutHeartbeats(), f.node.Parts().Controller.UncleanElections()
		}
	}
	gauge(activeController, truth(leader == nodeID))
	gauge(controllerEpoch, float64(epoch))
	gauge(timedOutBeats, float64(timedOut))
	count(uncleanElections, unclean)
	count(reporterUncleanElections, unclean)
	if !serves {
		return
	}
	if f.node.Parts().Controller != nil {
		collectBalance(out, f.node.Parts().Controller.BalanceStats())
	}
	if age, bytes := f.node.Parts().Quorum.SnapshotStats(); age > 0 {
		gauge(snapshotAge, float64(age.Milliseconds()))
		gauge(snapshotBytes, float64(bytes))
	}
	image := f.node.Parts().Loader.Image()
	gauge(appliedOffset, float64(image.Offset()))
	gauge(globalTopics, float64(image.NumTopics()))
	gauge(globalPartitions, float64(image.NumPartitions()))
	var active, fenced, offline, assigned int
	for b := range image.Brokers() {
		if b.Fenced {
			fenced++
		} else {
			active++
		}
	}
	for t := range image.Topics() {
		for _, p := range t.Partitions {
			if p.Leader < 0 {
				offline++
			}
			if p.HasReplica(nodeID) {
				assigned++
			}
		}
	}
	gauge(activeBrokers, float64(active))
	gauge(fencedBrokers, float64(fenced))
	gauge(offlinePartitions, float64(offline))
	// What is assigned here and cannot be used lies in a directory that is offline, or its log is damaged.
	gauge(offlineReplicas, float64(max(0, assigned-online)))
}

// brokerStates are Kafka's numbers of the states (KIP-631).
var brokerStates = map[broker.State]float64{broker.Starting: 1, broker.Recovering: 2, broker.Running: 3, broker.Leaving: 6, broker.Gone: 7}

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
