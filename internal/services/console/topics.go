package console

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/effects"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/admin/partial"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/retry"
)

func (c *Console) topicRoutes() []route {
	return []route{
		jsonRoute("GET /api/topics", anyRight, c.listTopics),
		jsonRoute("POST /api/topics", some(manageTopic), c.createTopic),
		jsonRoute("GET /api/topics/{topic}", viewTopic, c.showTopic),
		jsonRoute("DELETE /api/topics/{topic}", manageTopic, c.deleteTopic).on(c.deletionBasis),
		jsonRoute("POST /api/topics/{topic}/partitions", manageTopic, c.addPartitions).on(c.topicBasis),
		jsonRoute("POST /api/topics/{topic}/purge", manageTopic, c.purgeTopic).on(c.purgeBasis),
	}
}

// topicLine is a topic in lists. A value is null if the console's credentials do not allow reading it.
type topicLine struct {
	Name            string   `json:"name"`
	Internal        bool     `json:"internal"`
	Partitions      int      `json:"partitions"`
	Replicas        int      `json:"replicas"`
	Records         *int64   `json:"records"` // offsets between start and end; compaction and transactions leave fewer records
	Size            *int64   `json:"size"`    // of the largest replica of each partition
	UnderReplicated int      `json:"underReplicated"`
	Offline         int      `json:"offline"`
	OutOfSync       int      `json:"outOfSync"` // partitions that are under-replicated or offline
	Cleanup         *string  `json:"cleanup"`
	RetentionMs     *int64   `json:"retentionMs"`
	Rate            *float64 `json:"rate"`             // records a second
	CopyOf          string   `json:"copyOf,omitempty"` // the link that writes the topic
	// DeletionWarning says what depends on an internal topic.
	DeletionWarning string `json:"deletionWarning,omitempty"`
}

// topicView is the answer of GET /api/topics/{topic}.
type topicView struct {
	topicLine
	ID            *string         `json:"id"`
	PartitionList []partitionLine `json:"partitionList"`
	// Counted is the number of committed records. It is null unless count=true, and if counting would cost too much.
	Counted *int64 `json:"counted"`
}

type partitionLine struct {
	Partition int32   `json:"partition"`
	Leader    *int32  `json:"leader"`
	Epoch     *int32  `json:"epoch"`
	Replicas  []int32 `json:"replicas"`
	ISR       []int32 `json:"isr"`
	Start     *int64  `json:"start"`
	End       *int64  `json:"end"`
	Size      *int64  `json:"size"`
}

// listTopics lists the topics; with brief=true only what metadata has, which is quick in a large cluster.
func (c *Console) listTopics(r *call) (any, error) {
	m, err := c.cluster(r.ctx)
	if err != nil {
		return nil, err
	}
	c.checkMasks(m.Topics.Names())
	var (
		at    *logBounds
		disks []moves.Dir
		keep  map[string]retention
		wg    sync.WaitGroup
	)
	if r.URL.Query().Get("brief") != "true" { // a list without some of its columns is better than none
		c.requestSamples()
		wg.Go(func() { at, _ = c.offsets.get(r.ctx, c.refreshes, c.fetchOffsets) })
		wg.Go(func() { disks, _ = c.disk(r.ctx) })
		wg.Go(func() { keep, _ = c.retention.get(r.ctx, c.refreshes, c.fetchRetention) })
		wg.Wait()
	}
	sizes := sizesOf(disks)
	list := []topicLine{}
	for _, t := range r.visibleTopics(m).Topics.Sorted() {
		line := sum(t, at, sizes)
		line.Rate = c.watch.recent(topicRecords, t.Topic)
		line.keep(keep[t.Topic])
		list = append(list, line)
	}
	return map[string]any{"topics": list}, nil
}

func (c *Console) showTopic(r *call) (any, error) { return c.describeTopic(r) }

func (c *Console) describeTopic(r *call) (*topicView, error) {
	t, err := c.topic(r)
	if err != nil {
		return nil, err
	}
	var (
		at    *logBounds
		disks []moves.Dir
		keep  map[string]retention
		wg    sync.WaitGroup
	)
	only := kadm.TopicDetails{t.Topic: t}
	ctx, cancel := context.WithTimeout(r.ctx, partTimeout)
	defer cancel()
	wg.Go(func() { at, _ = c.offsetsOf(ctx, only) })
	wg.Go(func() { disks, _ = moves.Logs(ctx, c.client, offsets.Partitions(t.Topic, t.Partitions.Numbers()...)) })
	wg.Go(func() { keep, _ = c.retentionOf(ctx, []string{t.Topic}) })
	wg.Wait()
	sizes := sizesOf(disks)
	line := sum(t, at, sizes)
	line.keep(keep[t.Topic])
	c.requestSamples()
	line.Rate = c.watch.recent(topicRecords, t.Topic)
	v := topicView{topicLine: line, PartitionList: partitionsOf(t, at, sizes)}
	if t.ID != (kadm.TopicID{}) {
		id := base64.RawURLEncoding.EncodeToString(t.ID[:])
		v.ID = &id
	}
	if r.URL.Query().Get("count") == "true" && r.may(readTopic, t.Topic) {
		v.Counted = c.countRecords(ctx, t, &v)
	}
	return &v, nil
}

// sum sums up what is known of a topic.
func sum(t kadm.TopicDetail, at *logBounds, sizes map[kafka.TopicPartition]int64) topicLine {
	line := topicLine{Name: t.Topic, Internal: t.IsInternal || isInternal(t.Topic), Partitions: len(t.Partitions), Replicas: t.Partitions.NumReplicas()}
	line.DeletionWarning = topics.DeletionWarning(t.Topic)
	records, size, all, sized := int64(0), int64(0), at != nil, false
	for _, p := range t.Partitions {
		tp := kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}
		behind := len(p.ISR) < len(p.Replicas)
		if p.Leader < 0 {
			line.Offline++
		}
		if behind {
			line.UnderReplicated++
		}
		if p.Leader < 0 || behind {
			line.OutOfSync++
		}
		if all {
			start, known := at.starts[tp]
			end, ends := at.ends[tp]
			records, all = records+end-start, known && ends
		}
		if n, known := sizes[tp]; known {
			size, sized = size+n, true
		}
	}
	if all {
		line.Records = &records
	}
	if sized {
		line.Size = &size
	}
	return line
}

// partitionsOf returns the partitions of a topic in their order.
func partitionsOf(t kadm.TopicDetail, at *logBounds, sizes offsets.Map) (partitions []partitionLine) {
	for _, p := range t.Partitions.Sorted() {
		tp := kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}
		one := partitionLine{Partition: p.Partition, Leader: leaderOf(p), Replicas: append([]int32{}, p.Replicas...), ISR: append([]int32{}, p.ISR...),
			Start: at.start(tp), End: at.end(tp), Size: sizes.Of(tp)}
		if p.LeaderEpoch >= 0 {
			one.Epoch = &p.LeaderEpoch
		}
		partitions = append(partitions, one)
	}
	return partitions
}

func (l *topicLine) keep(r retention) { l.Cleanup, l.RetentionMs, l.CopyOf = r.cleanup, r.ms, r.link }

// topic returns the topic of a request's path as the cluster has it now.
func (c *Console) topic(r *call) (kadm.TopicDetail, error) {
	return c.topicNow(r.ctx, r.PathValue("topic"))
}

func (c *Console) topicNow(ctx context.Context, name string) (kadm.TopicDetail, error) {
	if err := kafka.CheckTopicName(name); err != nil {
		return kadm.TopicDetail{}, errNoTopic.with("There is no topic %q: %v.", name, err)
	}
	m, err := c.clusterNow(ctx, name)
	if err != nil {
		return kadm.TopicDetail{}, err
	}
	t := m.Topics[name]
	if t.Err != nil {
		if p := c.problem(t.Err); p.status != http.StatusNotFound {
			return t, t.Err
		}
		return t, errNoTopic.with("There is no topic %s.", name)
	}
	return t, nil
}

// logBounds are where partitions begin and end. Partitions whose leader does not answer are missing.
type logBounds struct {
	topics       kadm.TopicDetails
	starts, ends offsets.Map
}

func (o *logBounds) start(tp kafka.TopicPartition) *int64 {
	if o == nil {
		return nil
	}
	return o.starts.Of(tp)
}

func (o *logBounds) end(tp kafka.TopicPartition) *int64 {
	if o == nil {
		return nil
	}
	return o.ends.Of(tp)
}

const latestOffset, earliestOffset = scan.Latest, scan.Earliest

func (c *Console) fetchOffsets(ctx context.Context) (*logBounds, error) {
	m, err := c.cluster(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	o, err := c.offsetsOf(ctx, m.Topics)
	if err == nil {
		c.watch.sawEnds(m.Topics, o.ends, time.Now())
	}
	return o, err
}

func (c *Console) offsetsOf(ctx context.Context, topics kadm.TopicDetails) (*logBounds, error) {
	var (
		o                  = logBounds{topics: topics}
		startErr, endError error
		wg                 sync.WaitGroup
	)
	wg.Go(func() { o.starts, startErr = c.offsetsAt(ctx, topics, earliestOffset, false) })
	wg.Go(func() { o.ends, endError = c.offsetsAt(ctx, topics, latestOffset, false) })
	wg.Wait()
	if startErr != nil {
		return nil, startErr
	}
	return &o, endError
}

// offsetsAt asks each leader once. It fails only when no partition has an answer.
func (c *Console) offsetsAt(ctx context.Context, topics kadm.TopicDetails, timestamp int64, committed bool) (map[kafka.TopicPartition]int64, error) {
	return partly(offsets.Leaders{Client: c.client, Committed: committed}.Known(ctx, topics, timestamp))
}

// sizesOf returns the bytes of the largest replica of each partition.
func sizesOf(disks []moves.Dir) map[kafka.TopicPartition]int64 {
	sizes := make(map[kafka.TopicPartition]int64)
	for tp, r := range moves.Largest(disks) {
		sizes[tp] = r.Size
	}
	return sizes
}

func (c *Console) createTopic(r *call) (any, error) {
	var request struct {
		Name       string     `json:"name"`
		Partitions *int32     `json:"partitions"` // null for the cluster's default
		Replicas   *int16     `json:"replicas"`
		Configs    settingMap `json:"configs"`
	}
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	if err := r.require(manageTopic, request.Name); err != nil {
		return nil, err
	}
	spec := topics.Spec{Name: request.Name, Partitions: *cmp.Or(request.Partitions, new(int32(topics.Default))),
		Replicas: *cmp.Or(request.Replicas, new(int16(topics.Default)))}
	spec.Set(request.Configs)
	if err := topics.One(topics.Create(r.ctx, c.client, false, spec)); err != nil {
		return nil, err
	}
	c.spread(r.ctx, request.Name, true)
	c.changed()
	return struct {
		Name string `json:"name"`
		warningsResponse
	}{request.Name, warningsResponse{effects.OfUnits(configs.Changes(request.Configs, nil))}}, nil
}

// spread waits until all brokers know that a topic was created or deleted: the next request of the browser may go to any of them.
func (c *Console) spread(ctx context.Context, topic string, created bool) {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	m, err := c.clusterNow(ctx, topic)
	if err != nil {
		return // the change itself has succeeded
	}
	var waiting sync.WaitGroup
	for _, b := range m.Brokers {
		waiting.Go(func() {
			for {
				_, known, err := moves.Current(ctx, c.client.Broker(int(b.NodeID)), topic)
				if err != nil || len(known) > 0 == created {
					return
				}
				retry.Sleep(ctx, 20*time.Millisecond)
			}
		})
	}
	waiting.Wait()
}

func (c *Console) deleteTopic(r *call) (any, error) {
	if err := topics.One(topics.Delete(r.ctx, c.client, r.PathValue("topic"))); err != nil {
		return nil, err
	}
	c.spread(r.ctx, r.PathValue("topic"), false)
	c.changed()
	return emptyResponse{}, nil
}

// withMessage joins a broker's error with the message that came with it.
func withMessage(err error, message string) error {
	if err == nil || message == "" {
		return err
	}
	return &kadm.ErrAndMessage{Err: err, ErrMessage: message}
}

func (c *Console) addPartitions(r *call) (any, error) {
	var request struct {
		Total int32 `json:"total"`
	}
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	defer c.changed()
	return emptyResponse{}, topics.One(topics.Grow(r.ctx, c.client, false, topics.Growth{Name: r.PathValue("topic"), Total: request.Total}))
}

// purgeTopic deletes records from the start of partitions.
func (c *Console) purgeTopic(r *call) (any, error) {
	var request struct {
		Partitions []struct {
			Partition *int32 `json:"partition"`
			Before    *int64 `json:"before"` // null for all records
		} `json:"partitions"`
	}
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	t, err := c.topic(r)
	if err != nil {
		return nil, err
	}
	before := make(kadm.Offsets)
	for _, p := range request.Partitions {
		if p.Partition == nil {
			return nil, errInvalid.with("An entry of partitions has no partition. Leave partitions out to purge all of them.")
		}
		if _, exists := t.Partitions[*p.Partition]; !exists {
			return nil, errNoTopic.with("Topic %s has no partition %d.", t.Topic, *p.Partition)
		}
		if _, again := before.Lookup(t.Topic, *p.Partition); again {
			return nil, errInvalid.with("partitions has partition %d twice.", *p.Partition)
		}
		end := int64(-1) // the high watermark
		if p.Before != nil {
			if end = *p.Before; end < 0 {
				return nil, errInvalid.with("before is %d; it is the offset of the first record that stays.", end)
			}
		}
		before.AddOffset(t.Topic, *p.Partition, end, -1)
	}
	if request.Partitions == nil {
		for p := range t.Partitions {
			before.AddOffset(t.Topic, p, -1, -1)
		}
	}
	responses, err := c.admin.DeleteRecords(r.ctx, before)
	c.changed()
	type start struct {
		Partition int32 `json:"partition"`
		Start     int64 `json:"start"`
	}
	starts := []start{}
	var purged []int32
	for _, p := range responses.Sorted() {
		if err = cmp.Or(err, p.Err); p.Err == nil {
			starts, purged = append(starts, start{p.Partition, p.LowWatermark}), append(purged, p.Partition)
		}
	}
	if errors.Is(err, kerr.PolicyViolation) {
		policy, _ := topics.PolicyOf(r.ctx, c.client, t.Topic) // the answer has no message
		return nil, cmp.Or(policy.CheckTrim(), err)
	}
	if err != nil && len(purged) > 0 {
		return nil, partial.After(err, "the partitions %v were purged", purged)
	}
	return map[string]any{"partitions": starts}, err
}
