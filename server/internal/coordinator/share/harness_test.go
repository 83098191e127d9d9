package share

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/coordinatortest"
	"github.com/millrace-io/millrace/server/internal/coordinator/memlog"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// world is a coordinator whose clock, log and metadata the test decides. __share_group_state has one partition, and the topics t and u
// have two.
type world struct {
	t     testing.TB
	c     *Coordinator
	log   *memlog.Log
	now   time.Time
	image *metadata.Image
	epoch int32
	shown int // batches that were printed
	out   strings.Builder
	// untrimmed is what the log answers when it is to be trimmed.
	untrimmed error
}

func newWorld(t testing.TB, settings map[string]string) *world {
	config, err := ParseConfig(func(key string) string { return settings[strings.TrimPrefix(key, prefix)] })
	if err != nil {
		t.Fatal(err)
	}
	w := &world{t: t, log: &memlog.Log{Direct: true}, now: time.UnixMilli(1_000_000_000), image: metadata.Empty()}
	w.c = New(Options{
		NodeID: 1, Config: config, Now: func() time.Time { return w.now }, Go: func(f func()) { f() },
		Open: func(int32, int32) (coordinator.Log, error) { return w.log, nil },
		Trim: func(partition, epoch int32, before int64, done func(error)) {
			w.say("trimmed: partition %d in epoch %d before %d", partition, epoch, before)
			done(w.untrimmed)
		},
	})
	var records []wire.Message
	for i, name := range []string{Topic, "t", "u"} {
		id := kafka.TopicID{15: byte(i + 1)}
		records = append(records, &wire.TopicRecord{Name: name, TopicID: id})
		for p := range int32(min(1+i, 2)) {
			records = append(records, coordinatortest.Led(id, p, w.epoch))
		}
	}
	w.apply(records...)
	return w
}

// apply publishes a change of the metadata.
func (w *world) apply(records ...wire.Message) {
	var d *metadata.Delta
	w.image, d = coordinatortest.Change(w.t, w.image, records...)
	w.c.Publish(w.image, d)
	w.c.Tick(w.now)
}

func (w *world) say(format string, args ...any) { fmt.Fprintf(&w.out, format+"\n", args...) }

// stored prints the records that were appended since the last time.
func (w *world) stored() {
	for ; w.shown < len(w.log.Batches); w.shown++ {
		for r, err := range w.log.Batches[w.shown].Records(nil) {
			if err != nil {
				w.t.Fatal(err)
			}
			key, err := wire.DecodeCoordinatorKey(wire.ShareRecords, r.Key)
			if err != nil {
				w.t.Fatal(err)
			}
			var value wire.Message
			if r.Value != nil {
				if value, _, err = wire.DecodeCoordinatorValue(wire.ShareRecords, key.Info().Type, r.Value); err != nil {
					w.t.Fatal(err)
				}
			}
			switch k := key.(type) {
			case *wire.ShareSnapshotKey:
				if value == nil {
					w.say("stored %d: %s %s/%d is gone", r.Offset, k.GroupID, w.nameOf(k.TopicID), k.Partition)
					continue
				}
				v := value.(*wire.ShareSnapshotValue)
				w.say("stored %d: %s %s/%d snapshot %d: state epoch %d, leader epoch %d, start %d, complete %d, %s, written after %ds, created after %ds", r.Offset, k.GroupID, w.nameOf(k.TopicID), k.Partition,
					v.SnapshotEpoch, v.StateEpoch, v.LeaderEpoch, v.StartOffset, v.DeliveryCompleteCount, shown(converted[batch](v.StateBatches)), v.WriteTimestamp/1000-1_000_000, v.CreateTimestamp/1000-1_000_000)
			case *wire.ShareUpdateKey:
				v := value.(*wire.ShareUpdateValue)
				w.say("stored %d: %s %s/%d update of %d: leader epoch %d, start %d, complete %d, %s", r.Offset, k.GroupID, w.nameOf(k.TopicID), k.Partition,
					v.SnapshotEpoch, v.LeaderEpoch, v.StartOffset, v.DeliveryCompleteCount, shown(converted[batch](v.StateBatches)))
			}
		}
	}
}

func (w *world) nameOf(id kafka.TopicID) string {
	if t := w.image.TopicByID(id); t != nil {
		return t.Name
	}
	return "?"
}

// shown writes batches as first-last:state/count.
func shown(list []batch) string {
	var words []string
	for _, b := range list {
		words = append(words, fmt.Sprintf("%d-%d:%d/%d", b.FirstOffset, b.LastOffset, b.DeliveryState, b.DeliveryCount))
	}
	return "[" + strings.Join(words, " ") + "]"
}

func (w *world) batches(text string) (list []batch) {
	for _, word := range strings.Fields(strings.ReplaceAll(text, ",", " ")) {
		var b batch
		if _, err := fmt.Sscanf(word, "%d-%d:%d/%d", &b.FirstOffset, &b.LastOffset, &b.DeliveryState, &b.DeliveryCount); err != nil {
			w.t.Fatal(word, err)
		}
		list = append(list, b)
	}
	return list
}

// ask asks for the partitions of the words, each as TOPIC/PARTITION, of the group g or the one that the options name.
func ask[Q, A any](w *world, kind *Kind[Q, A], words []string, options map[string]string, of func(partition int32) Q, show func(A) string) {
	var parts []Part[Q]
	for _, word := range words {
		name, partition, _ := strings.Cut(word, "/")
		id := kafka.TopicID{15: 99}
		if t := w.image.Topic(name); t != nil {
			id = t.ID
		}
		parts = append(parts, Part[Q]{id, of(int32(w.number(partition)))})
	}
	Serve(w.c, kind, cmp.Or(options["group"], "g"), parts, func(answers []Part[A]) {
		for i := range answers {
			a := &answers[i].Of
			if _, code := kind.Outcome(a); code != kafka.None {
				w.say("%s %s: %s", words[i], code, show(*a))
				continue
			}
			w.say("%s %s", words[i], show(*a))
		}
	})
}

func (w *world) number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		w.t.Fatal(err)
	}
	return n
}

func textOf(message *string) string {
	if message == nil {
		return "-"
	}
	return *message
}

// run runs a command of a transcript, and returns what it said.
func (w *world) run(command string) string {
	w.out.Reset()
	words, options := strings.Fields(command), map[string]string{}
	for i := 0; i < len(words); i++ {
		if key, value, ok := strings.Cut(words[i], "="); ok {
			options[key] = value
			words = slices.Delete(words, i, i+1)
			i--
		}
	}
	option := func(name string, otherwise int64) int64 {
		if options[name] == "" {
			return otherwise
		}
		return w.number(options[name])
	}
	switch words[0] {
	case "init":
		ask(w, Initialize, words[1:], options, func(p int32) wire.InitializeShareGroupStateRequestPartitions {
			return wire.InitializeShareGroupStateRequestPartitions{Partition: p, StateEpoch: int32(option("state", 0)), StartOffset: option("start", -1)}
		}, func(a wire.InitializeShareGroupStateResponsePartitions) string { return textOf(a.ErrorMessage) })
	case "read":
		ask(w, Read, words[1:], options, func(p int32) wire.ReadShareGroupStateRequestPartitions {
			return wire.ReadShareGroupStateRequestPartitions{Partition: p, LeaderEpoch: int32(option("leader", 0))}
		}, func(a wire.ReadShareGroupStateResponsePartitions) string {
			if a.ErrorCode != kafka.None {
				return textOf(a.ErrorMessage)
			}
			return fmt.Sprintf("state epoch %d, start %d, %s", a.StateEpoch, a.StartOffset, shown(converted[batch](a.StateBatches)))
		})
	case "write":
		ask(w, Write, words[1:], options, func(p int32) wire.WriteShareGroupStateRequestPartitions {
			return wire.WriteShareGroupStateRequestPartitions{Partition: p, LeaderEpoch: int32(option("leader", 0)), StateEpoch: int32(option("state", 0)), StartOffset: option("start", -1),
				DeliveryCompleteCount: int32(option("complete", -1)), StateBatches: converted[wire.WriteShareGroupStateRequestStateBatches](w.batches(options["batches"]))}
		}, func(a wire.WriteShareGroupStateResponsePartitions) string { return textOf(a.ErrorMessage) })
	case "delete":
		ask(w, Delete, words[1:], options, func(p int32) wire.DeleteShareGroupStateRequestPartitions {
			return wire.DeleteShareGroupStateRequestPartitions{Partition: p}
		}, func(a wire.DeleteShareGroupStateResponsePartitions) string { return textOf(a.ErrorMessage) })
	case "summary":
		ask(w, Summary, words[1:], options, func(p int32) wire.ReadShareGroupStateSummaryRequestPartitions {
			return wire.ReadShareGroupStateSummaryRequestPartitions{Partition: p, LeaderEpoch: int32(option("leader", 0))}
		}, func(a wire.ReadShareGroupStateSummaryResponsePartitions) string {
			if a.ErrorCode != kafka.None {
				return textOf(a.ErrorMessage)
			}
			return fmt.Sprintf("state epoch %d, leader epoch %d, start %d, complete %d", a.StateEpoch, a.LeaderEpoch, a.StartOffset, a.DeliveryCompleteCount)
		})
	case "topic-deleted":
		w.apply(&wire.RemoveTopicRecord{TopicID: w.image.Topic(words[1]).ID})
	case "refuse": // the next appends
		w.log.Refuse = kafka.NotEnoughReplicas
	case "accept":
		w.log.Refuse = nil
	case "untrimmed":
		w.untrimmed = kafka.NotLeaderOrFollower
	case "reload": // another leadership begins on what is committed of the log
		w.log.Lose(0)
		w.log = w.log.Next()
		w.epoch++
		w.apply(coordinatortest.Led(kafka.TopicID{15: 1}, 0, w.epoch))
	case "advance":
		d, err := time.ParseDuration(words[1])
		if err != nil {
			w.t.Fatal(err)
		}
		coordinatortest.Advance(w.c, &w.now, d)
	default:
		w.t.Fatalf("there is no command %q", command)
	}
	w.c.Tick(w.now)
	w.stored()
	return w.out.String()
}

// TestTranscripts runs testdata/*.txt. Their settings stand there without share.coordinator.
func TestTranscripts(t *testing.T) {
	coordinatortest.Transcripts(t, func(t *testing.T, settings map[string]string) func(string) string {
		return newWorld(t, settings).run
	})
}
