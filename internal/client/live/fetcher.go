package live

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// fetcher makes a client without a group fetch the partitions and offsets (lanes) that a cursor.Table plans. Only the goroutine that polls
// uses it, so the records of a poll belong to the lanes that the fetcher has at that time.
type fetcher struct {
	client  *kgo.Client
	lanes   map[cursor.Partition]cursor.Lane
	ids     map[string]cursor.TopicID // under which the client was given each topic
	stale   map[string]bool           // the client may know these topics under the ids of deleted ones
	version uint64                    // of the table at its last plan

	failures []kgo.FetchError // the persistent errors at that version
	pause    time.Duration    // after a poll with only errors
	resumeAt time.Time
}

func newFetcher(client *kgo.Client) *fetcher {
	return &fetcher{client: client, ids: map[string]cursor.TopicID{}, stale: map[string]bool{}}
}

// fetcherOptions come after those of the owner.
func fetcherOptions() []kgo.Opt {
	return []kgo.Opt{
		kgo.ConsumerGroup(""), kgo.ConsumeTopics(), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.KeepRetryableFetchErrors(), // without them, kgo hides for many seconds that a topic was replaced
		// kgo takes the leader epoch of its position from the last record that it keeps. If it dropped the markers, it could pass a
		// change of leader with the old epoch, and later report a truncation that never was.
		kgo.KeepControlRecords(),
	}
}

// ForFetching returns the options without those that subscribe, or that kgo refuses without a group.
func ForFetching(options []kgo.Opt) []kgo.Opt {
	// A validation allocates about 60 KB. This one saves two for each option of a consumer that has no pattern.
	byName := kgo.ValidateOpts(append(slices.Clone(options), kgo.ConsumeTopics("("))...) == nil
	return slices.DeleteFunc(slices.Clone(options), func(option kgo.Opt) bool {
		valid := func(more ...kgo.Opt) bool { return kgo.ValidateOpts(append(more, option)...) == nil }
		switch option.(type) { // options are opaque, so only their validation tells them apart
		case memberOnly:
			return true
		case kgo.GroupOpt:
			return !valid() && valid(kgo.ConsumerGroup("any"))
		case kgo.ConsumerOpt:
			if byName {
				return false
			}
			if valid() {
				return !valid(kgo.ConsumeTopics("(")) // kgo.ConsumeRegex
			}
			return valid(kgo.ConsumeRegex())
		}
		return false
	})
}

// steer makes the client fetch these lanes and no others.
func (f *fetcher) steer(plan []cursor.Lane) {
	lanes, ids := make(map[cursor.Partition]cursor.Lane, len(plan)), map[string]cursor.TopicID{}
	for _, lane := range plan {
		lanes[lane.Partition], ids[lane.Topic] = lane, lane.TopicID
	}
	for topic, id := range ids {
		if cursor.Differ(id, f.ids[topic]) {
			f.stale[topic] = true
		}
	}
	removed, paused, resumed, added := map[string][]int32{}, map[string][]int32{}, map[string][]int32{}, Offsets{}
	list := func(in map[string][]int32, p cursor.Partition) { in[p.Topic] = append(in[p.Topic], p.Partition) }
	for p, old := range f.lanes {
		if lanes[p].Turn != old.Turn || f.stale[p.Topic] {
			list(removed, p)
		}
		if old.Paused && !lanes[p].Paused {
			list(resumed, p)
		}
	}
	for p, lane := range lanes {
		if lane.Paused && !f.lanes[p].Paused {
			list(paused, p)
		}
		if lane.Turn == f.lanes[p].Turn && !f.stale[p.Topic] {
			continue
		}
		if added[p.Topic] == nil {
			added[p.Topic] = map[int32]kgo.Offset{}
		}
		added[p.Topic][p.Partition] = kgo.NewOffset().At(lane.From.Offset).WithEpoch(lane.From.Epoch)
	}
	f.client.RemoveConsumePartitions(removed)
	if len(added) > 0 { // a purge waits for kgo's request for metadata, so it comes only when the cluster has just answered
		f.purge(ids)
	}
	if len(paused) > 0 {
		f.client.PauseFetchPartitions(paused)
	}
	if len(resumed) > 0 {
		f.client.ResumeFetchPartitions(resumed)
	}
	f.add(added)
	f.lanes = lanes
}

// purge makes the client forget the stale topics, and those that are not among these.
func (f *fetcher) purge(ids map[string]cursor.TopicID) {
	for topic := range f.ids {
		if _, read := ids[topic]; !read {
			f.stale[topic] = true
		}
	}
	f.client.PurgeTopicsFromClient(slices.Collect(maps.Keys(f.stale))...)
	clear(f.stale)
	f.ids = ids
}

// add begins partitions. If kgo gets an offset before it knows the partition, it moves that offset into the log's range without a
// word. So add gives it such offsets again once it has their metadata. If that takes too long, the table notices the move at the
// first record.
func (f *fetcher) add(from Offsets) {
	unknown := map[string][]int32{}
	for topic, partitions := range from {
		for p, at := range partitions {
			if at.EpochOffset().Epoch < 0 && !f.knows(topic, p) { // an offset with an epoch is validated instead
				unknown[topic] = append(unknown[topic], p)
			}
		}
	}
	f.client.AddConsumePartitions(maps.Clone(from)) // kgo deletes from its argument
	if len(unknown) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	for topic, partitions := range unknown {
		for _, p := range partitions {
			for ctx.Err() == nil && !f.knows(topic, p) {
				retry.Sleep(ctx, 5*time.Millisecond) // kgo has no event for it
			}
		}
	}
	f.client.RemoveConsumePartitions(unknown)
	f.client.AddConsumePartitions(from)
}

func (f *fetcher) knows(topic string, partition int32) bool {
	leader, _, err := f.client.PartitionLeader(topic, partition)
	return leader >= 0 || err != nil
}

// poll waits for up to maxRecords records, or for all that are fetched if that is 0 or an error follows them.
func (f *fetcher) poll(ctx context.Context, maxRecords int) kgo.Fetches {
	if left := time.Until(f.resumeAt); left > 0 && retry.Sleep(ctx, left) != nil {
		return nil
	}
	fetches := f.client.PollRecords(ctx, maxRecords)
	switch {
	case fetches.NumRecords() > 0:
		f.pause = 0
		if fetches.Err() != nil { // kgo returns the error of a partition with the first of the records before it
			//lint:ignore SA1012 kgo takes nil for "do not wait"
			fetches = append(fetches, f.client.PollFetches(nil)...)
		}
	case ctx.Err() == nil && fetches.Err() != nil: // kgo fetches again at once
		f.pause = longer(f.pause)
		f.resumeAt = time.Now().Add(f.pause)
	}
	return fetches
}
