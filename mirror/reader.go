package mirror

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/mirror/provenance"
)

// vectorForm begins the metadata of an offset that say what a group has read: CLUSTER/TOPIC-ID/EPOCH/OFFSET by origin, with spaces between.
const vectorForm = "mirror/1"

// vectorMost is how long metadata may be by default (offset.metadata.max.bytes).
const vectorMost = 4096

func vectorText(v provenance.Held) string {
	var words []string
	for o, p := range v {
		words = append(words, fmt.Sprintf("%s/%d/%d", originText(o), p.Epoch, p.Offset))
	}
	slices.Sort(words)
	text := vectorForm + " " + strings.Join(words, " ")
	if len(words) == 0 || len(text) > vectorMost {
		return "" // some records are read again
	}
	return text
}

func parseVector(text string) (v provenance.Held, is bool) {
	words := strings.Fields(text)
	if len(words) == 0 || words[0] != vectorForm {
		return nil, false
	}
	v = provenance.Held{}
	for _, word := range words[1:] {
		parts := strings.Split(word, "/")
		if len(parts) != 4 {
			return nil, false
		}
		cluster, err1 := url.PathUnescape(parts[0])
		id, err2 := url.PathUnescape(parts[1])
		epoch, err3 := strconv.ParseInt(parts[2], 10, 32)
		offset, err4 := strconv.ParseInt(parts[3], 10, 64)
		if errors.Join(err1, err2, err3, err4) != nil {
			return nil, false
		}
		v[provenance.Source{Cluster: cluster, TopicID: id}] = provenance.Position{Epoch: int32(epoch), Offset: offset}
	}
	return v, true
}

// laterVector returns the second metadata, with what only the first says to have been read.
func laterVector(have, text string) string {
	before, is1 := parseVector(have)
	v, is2 := parseVector(text)
	if !is1 || !is2 {
		return text
	}
	merge(v, before)
	return vectorText(v)
}

// Reader reads topics that have the same name in several regions, as a member of a consumer group. When the group resumes in another region, a
// Reader leaves out what it has read already, although the records are in another order there. Its methods are for one goroutine.
type Reader struct {
	group  string
	topics []string
	reader *live.Reader
	region *upstream
	logs   map[connect.TopicPartition]*provenance.Log
	// stopped is the error of a batch that unpacks to more bytes than the client allows.
	stopped error

	mu   sync.Mutex
	read map[connect.TopicPartition]provenance.Held
}

// NewReader joins a group in a region, which the options say how to reach.
func NewReader(ctx context.Context, group string, topics []string, region ...kgo.Opt) (*Reader, error) {
	r := &Reader{group: group, topics: topics, read: map[connect.TopicPartition]provenance.Held{}}
	return r, r.Move(ctx, region...)
}

// Move leaves the region, which may be lost, and resumes in another. What Poll has returned counts as read.
func (r *Reader) Move(ctx context.Context, region ...kgo.Opt) error {
	if r.reader != nil {
		last, cancel := context.WithTimeout(ctx, 5*time.Second)
		r.Commit(last) // if it fails, the next region knows it from this Reader
		cancel()
		r.reader.Close()
		r.reader = nil
	}
	options := append(slices.Clone(region), kgo.ConsumerGroup(r.group), kgo.ConsumeTopics(r.topics...), kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	reader, err := live.NewReader(live.ReaderConfig{OffsetsFetched: r.found, Open: func(more ...kgo.Opt) (*kgo.Client, error) {
		return kgo.NewClient(slices.Concat(options, more)...)
	}})
	if err != nil {
		return err
	}
	r.reader, r.logs, r.stopped = reader, map[connect.TopicPartition]*provenance.Log{}, nil
	return r.learn(ctx)
}

// learn asks for the ids of the region and its topics.
func (r *Reader) learn(ctx context.Context) error {
	found, err := kadm.NewClient(r.reader.Client()).Metadata(ctx, r.topics...)
	if err != nil {
		return err
	}
	r.region = &upstream{cluster: found.Cluster, topics: found.Topics}
	return nil
}

// found takes over what the group has read, when partitions are assigned.
func (r *Reader) found(response *kmsg.OffsetFetchResponse) {
	r.mu.Lock()
	defer r.mu.Unlock()
	note := func(topic string, partition int32, metadata *string) {
		tp := connect.TopicPartition{Topic: topic, Partition: partition}
		if r.read[tp] == nil {
			r.read[tp] = provenance.Held{}
		}
		if metadata != nil {
			v, _ := parseVector(*metadata)
			merge(r.read[tp], v)
		}
	}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			note(t.Topic, p.Partition, p.Metadata)
		}
	}
	for _, g := range response.Groups {
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				note(t.Topic, p.Partition, p.Metadata)
			}
		}
	}
}

// Poll returns the next records that the group has not read, or none when ctx ends. Those that it returned before count as read. After a batch that
// unpacks to more bytes than the client allows, Poll returns that error until Move: otherwise the group would miss the records behind it.
func (r *Reader) Poll(ctx context.Context) ([]*kgo.Record, error) {
	for {
		r.reader.Client().AllowRebalance()
		if r.stopped != nil {
			return nil, r.stopped
		}
		polled := r.reader.Poll(ctx, 0)
		var out []*kgo.Record
		r.mu.Lock()
		for _, fetch := range polled.Fetches {
			for _, t := range fetch.Topics {
				source := r.region.key(t.Topic)
				if id := idText(t.TopicID); id != "" { // the topic may be newer than the Reader
					source.TopicID = id
				}
				t.EachRecord(func(rec *kgo.Record) {
					if r.new(source, rec) {
						out = append(out, rec)
					}
				})
			}
		}
		r.mu.Unlock()
		for _, e := range polled.Errors {
			if batch := unpack.OversizedOf(e.Topic, e.Partition, e.Err); batch != nil {
				r.stopped = batch
			}
		}
		if ctx.Err() != nil || len(out) > 0 {
			return out, nil
		}
		for _, e := range polled.Errors {
			if !waitsOut(e.Err) {
				return nil, e.Err
			}
		}
	}
}

// waitsOut reports whether Poll continues after an error: a deleted topic may come back, and another replica replaces a failed disk.
func waitsOut(err error) bool {
	return errors.Is(err, kerr.UnknownTopicID) || errors.Is(err, kerr.KafkaStorageError)
}

// new notes a record, and reports whether the group has it for the first time.
func (r *Reader) new(source provenance.Source, rec *kgo.Record) bool {
	tp := connect.TopicPartition{Topic: rec.Topic, Partition: rec.Partition}
	l := r.logs[tp]
	if l == nil || l.Source != source {
		l = &provenance.Log{Source: source, Topic: rec.Topic, Partition: rec.Partition}
		r.logs[tp] = l
	}
	if r.read[tp] == nil {
		r.read[tp] = provenance.Held{}
	}
	o, _ := l.Origin(header(rec), rec.ProducerID, provenance.Position{Epoch: rec.LeaderEpoch, Offset: rec.Offset})
	return r.read[tp].Take("", o)
}

// Commit commits what Poll has returned, except from a topic that was created again since.
func (r *Reader) Commit(ctx context.Context) error {
	outdated, err := r.reader.Outdated(ctx, r.topics...)
	if err != nil {
		return err
	}
	r.mu.Lock()
	text := map[connect.TopicPartition]string{}
	for tp, v := range r.read {
		text[tp] = vectorText(v)
	}
	r.mu.Unlock()
	return r.reader.Client().CommitUncommittedOffsets(kgo.PreCommitFnContext(ctx, func(request *kmsg.OffsetCommitRequest) error {
		request.Topics = slices.DeleteFunc(request.Topics, func(t kmsg.OffsetCommitRequestTopic) bool {
			return slices.Contains(outdated, t.Topic)
		})
		for i := range request.Topics {
			t := &request.Topics[i]
			for j := range t.Partitions {
				if v := text[connect.TopicPartition{Topic: t.Topic, Partition: t.Partitions[j].Partition}]; v != "" {
					t.Partitions[j].Metadata = &v
				}
			}
		}
		return nil
	}))
}

// Close leaves the group. What was not committed is read again.
func (r *Reader) Close() { r.reader.Close() }
