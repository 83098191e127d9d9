package txn

import (
	"cmp"
	"context"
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

// world is a coordinator whose clock, log, metadata and partitions the test decides. __transaction_state has one partition, and
// the topics t and u have three.
type world struct {
	t      testing.TB
	c      *Coordinator
	config Config
	log    *memlog.Log
	now    time.Time
	image  *metadata.Image
	epoch  int32
	nextID int64
	shown  int // batches that were printed
	out    strings.Builder

	// held are markers that the partitions have not answered yet, while hold is set.
	hold bool
	held []func()
	// refuse is what partitions answer to markers.
	refuse map[kafka.TopicPartition]kafka.ErrorCode
}

func newWorld(t testing.TB, settings map[string]string) *world {
	config, err := ParseConfig(func(key string) string { return settings[key] })
	if err != nil {
		t.Fatal(err)
	}
	w := &world{t: t, config: config, log: &memlog.Log{Direct: true}, now: time.UnixMilli(1_000_000_000), image: metadata.Empty(), nextID: 1000, refuse: map[kafka.TopicPartition]kafka.ErrorCode{}}
	w.c = w.coordinator()
	version := int16(2)
	if text := settings["transaction.version"]; text != "" {
		n, _ := strconv.Atoi(text)
		version = int16(n)
	}
	records := []wire.Message{&wire.FeatureLevelRecord{Name: metadata.TransactionVersionFeature, FeatureLevel: version}}
	for i, name := range []string{Topic, "t", "u"} {
		id := kafka.TopicID{15: byte(i + 1)}
		records = append(records, &wire.TopicRecord{Name: name, TopicID: id})
		for p := range int32(min(1+2*i, 3)) {
			records = append(records, w.partition(id, p))
		}
	}
	w.apply(records...)
	return w
}

func (w *world) coordinator() *Coordinator {
	return New(Options{
		NodeID: 1, Config: w.config, Now: func() time.Time { return w.now }, Go: func(f func()) { f() }, Markers: w,
		Open: func(int32, int32) (coordinator.Log, error) { return w.log, nil },
		ProducerID: func(context.Context) (int64, error) {
			w.nextID++
			return w.nextID, nil
		},
	})
}

func (w *world) partition(id kafka.TopicID, n int32) wire.Message {
	return coordinatortest.Led(id, n, w.epoch)
}

// apply publishes a change of the metadata.
func (w *world) apply(records ...wire.Message) {
	image, d := coordinatortest.Change(w.t, w.image, records...)
	w.image = image
	w.c.Publish(w.image, d)
	w.c.Tick(w.now)
}

// reload lets another leadership begin on what is committed of the log.
func (w *world) reload() {
	w.log.Lose(0)
	w.log = w.log.Next()
	w.epoch++
	w.held = nil
	w.apply(w.partition(kafka.TopicID{15: 1}, 0))
}

// advance lets time pass, and timers come when they are due.
func (w *world) advance(d time.Duration) { coordinatortest.Advance(w.c, &w.now, d) }

// WriteMarker implements MarkerWriter.
func (w *world) WriteMarker(m Marker, partitions []kafka.TopicPartition, done func([]error)) {
	kind := "abort"
	if m.Commit {
		kind = "commit"
	}
	w.say("marker: %s %d/%d of coordinator epoch %d, version %d, to %v", kind, m.ProducerID, m.ProducerEpoch, m.CoordinatorEpoch, m.TransactionVersion, partitions)
	answer := func() {
		errs := make([]error, len(partitions))
		for i, tp := range partitions {
			if code := w.refuse[tp]; code != kafka.None {
				errs[i] = code
			}
		}
		done(errs)
	}
	if w.hold {
		w.held = append(w.held, answer)
		return
	}
	answer()
}

func (w *world) say(format string, args ...any) { fmt.Fprintf(&w.out, format+"\n", args...) }

// stored prints the records that were appended since the last time.
func (w *world) stored() {
	for ; w.shown < len(w.log.Batches); w.shown++ {
		for r, err := range w.log.Batches[w.shown].Records(nil) {
			if err != nil {
				w.t.Fatal(err)
			}
			key, err := wire.DecodeCoordinatorKey(wire.TransactionRecords, r.Key)
			if err != nil {
				w.t.Fatal(err)
			}
			id := key.(*wire.TransactionLogKey).TransactionalID
			if r.Value == nil {
				w.say("stored: %s is gone", id)
				continue
			}
			value, version, err := wire.DecodeCoordinatorValue(wire.TransactionRecords, 0, r.Value)
			if err != nil {
				w.t.Fatal(err)
			}
			v := value.(*wire.TransactionLogValue)
			w.say("stored: %s v%d: %s %d/%d, before %d, next %d, version %d, %v", id, version, State(v.TransactionStatus), v.ProducerID, v.ProducerEpoch,
				v.PreviousProducerID, v.NextProducerID, v.ClientTransactionVersion, v.TransactionPartitions)
		}
	}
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
	arg := func(i int) string {
		if i < len(words) {
			return words[i]
		}
		return ""
	}
	version := int16(0)
	if options["v"] != "" {
		version = int16(w.number(options["v"]))
	}
	said := func(p Producer, err error) {
		if err != nil {
			w.say("%s: %v", kafka.CodeOf(err), err)
			return
		}
		w.say("%d/%d", p.ID, p.Epoch)
	}
	switch words[0] {
	case "init":
		var own *Producer
		if as := options["as"]; as != "" {
			p := w.producer(as)
			own = &p
		}
		w.c.InitProducerID(arg(1), int32(w.number(cmp.Or(options["timeout"], "60000"))), own, said)
	case "add":
		w.c.AddPartitions(arg(1), w.producer(arg(2)), w.partitions(words[3:]), version, func(err error) { w.say("%s", kafka.CodeOf(err)) })
	case "verify":
		w.c.Verify(arg(1), w.producer(arg(2)), w.partitions(words[3:]), func(errs []error, err error) {
			codes := []kafka.ErrorCode{}
			for _, one := range errs {
				codes = append(codes, kafka.CodeOf(one))
			}
			w.say("%s %v", kafka.CodeOf(err), codes)
		})
	case "end":
		w.c.EndTxn(arg(1), w.producer(arg(2)), arg(3) == "commit", version, said)
	case "describe":
		w.c.DescribeTransaction(arg(1), func(d wire.DescribeTransactionsResponseTransactionStates) {
			w.say("%s %s %d/%d %v", d.ErrorCode, d.TransactionState, d.ProducerID, d.ProducerEpoch, d.Topics)
		})
	case "list":
		request := wire.NewListTransactionsRequest()
		if text := options["states"]; text != "" {
			request.StateFilters = strings.Split(text, ",")
		}
		if text := options["duration"]; text != "" {
			request.DurationFilter = w.number(text)
		}
		if text := options["producer"]; text != "" {
			request.ProducerIDFilters = []int64{w.number(text)}
		}
		if text, set := options["pattern"]; set {
			request.TransactionalIDPattern = &text
		}
		w.c.ListTransactions(request, func(r *wire.ListTransactionsResponse) {
			w.say("%s %v %v", r.ErrorCode, r.UnknownStateFilters, r.TransactionStates)
		})
	case "hold":
		w.hold = true
	case "release":
		w.hold = false
		held := w.held
		w.held = nil
		for _, answer := range held {
			answer()
		}
	case "partition": // partition t/0 answers CODE
		tp := w.partitions(words[1:2])[0]
		w.refuse[tp] = kafka.None
		for code := kafka.ErrorCode(1); code < 140; code++ {
			if code.String() == arg(3) {
				w.refuse[tp] = code
			}
		}
	case "delete":
		w.apply(&wire.RemoveTopicRecord{TopicID: w.image.Topic(arg(1)).ID})
	case "exhaust": // the epochs of a producer id, all but so many
		t := *w.c.shardOf(w.t).find(arg(1))
		t.Epoch = maxEpoch - int16(w.number(arg(2)))
		runtimeOf(w.c).Do(0, func(s *Shard, now time.Time) coordinator.Result {
			return s.become(arg(1), &t, now, func(error) {})
		}, func(err error) { w.t.Fatal(err) })
	case "refuse": // the next appends
		w.log.Refuse = kafka.NotEnoughReplicas
	case "accept":
		w.log.Refuse = nil
	case "reload":
		w.reload()
	case "advance":
		d, err := time.ParseDuration(arg(1))
		if err != nil {
			w.t.Fatal(err)
		}
		w.advance(d)
	default:
		w.t.Fatalf("there is no command %q", command)
	}
	w.c.Tick(w.now)
	w.stored()
	return w.out.String()
}

// shardOf returns the one shard.
func (c *Coordinator) shardOf(t testing.TB) (found *Shard) {
	runtimeOf(c).Do(0, func(s *Shard, _ time.Time) coordinator.Result {
		found = s
		return coordinator.Result{}
	}, func(err error) { t.Fatal(err) })
	return found
}

func (w *world) number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		w.t.Fatal(err)
	}
	return n
}

func (w *world) producer(text string) Producer {
	id, epoch, _ := strings.Cut(text, "/")
	return Producer{w.number(id), int16(w.number(epoch))}
}

func (w *world) partitions(words []string) (list []kafka.TopicPartition) {
	for _, word := range words {
		topic, n, _ := strings.Cut(word, "/")
		list = append(list, kafka.TopicPartition{Topic: topic, Partition: int32(w.number(n))})
	}
	return list
}

// TestTranscripts runs testdata/*.txt; transaction.version among the settings is the finalized feature.
func TestTranscripts(t *testing.T) {
	coordinatortest.Transcripts(t, func(t *testing.T, settings map[string]string) func(string) string { return newWorld(t, settings).run })
}
