package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/mirror/handler"
)

// This file replaces MirrorMaker 1. A consumer group reads from one cluster, produces each record to another, and commits its offsets once
// the target has acknowledged the records. It is independent of the MirrorMaker 2 flows in the rest of the package.

// Maker works like MirrorMaker 1: the members of a consumer group in one cluster produce each record to another cluster at least once. A
// record goes to a topic of the same name, and to a partition by its key, unless a handler says otherwise.
type Maker struct {
	Source  []kgo.Opt // the options of the consumers
	Target  []kgo.Opt // the options of the producer
	Include string    // the topics: a regular expression, or several with commas between
	Streams int       // how many consumers run in this process; 0 means 1
	// Handler makes the message handler of a member. May be nil.
	Handler     func() (*handler.Handler, error)
	CommitEvery time.Duration // 0 is a minute
	Drop        bool          // skip records that the target refuses
	Log         *slog.Logger  // nil: none

	dropped atomic.Int64
}

// Dropped returns how many records were left out because the target refused them.
func (m *Maker) Dropped() int64 { return m.dropped.Load() }

// included turns the value of --whitelist into one regular expression, as Kafka does.
func included(text string) (pattern, error) {
	text = strings.Trim(strings.ReplaceAll(strings.ReplaceAll(strings.TrimSpace(text), ",", "|"), " ", ""), `"'`)
	if text == "" {
		return pattern{}, errors.New("no topics are given")
	}
	if text == "*" { // people write it, and Java refuses it
		return pattern{}, errors.New("* is no regular expression; .* is all topics")
	}
	return compile(text)
}

// makerRun is one run of a Maker.
type makerRun struct {
	*Maker
	log    *slog.Logger
	writer *live.Writer
	failed atomic.Bool // what was read since the last commit must be read again
	stop   context.CancelCauseFunc
}

// Run copies until ctx ends, and then returns nil, or until it fails.
func (m *Maker) Run(ctx context.Context) error {
	topics, err := included(m.Include)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	r := &makerRun{Maker: m, log: m.Log, stop: stop}
	if r.log == nil {
		r.log = slog.New(slog.DiscardHandler)
	}
	target := append([]kgo.Opt{kgo.RecordPartitioner(client.Chosen(kgo.StickyKeyPartitioner(nil)))}, m.Target...)
	writer, err := live.NewWriter(live.WriterConfig{Options: target, Create: true})
	if err != nil {
		return fmt.Errorf("the producer: %w", err)
	}
	defer writer.Close()
	// Verdict: harmless.
	r.writer = writer.For(live.Owner{Notify: func(n live.Notice) { r.log.Warn(n.String(), "cluster", "target") }})
	var members sync.WaitGroup
	for range max(m.Streams, 1) {
		members.Go(func() {
			if err := (&makerStream{makerRun: r}).run(ctx, topics); err != nil {
				r.fail(err)
			}
		})
	}
	members.Wait()
	if err := context.Cause(ctx); r.failed.Load() && !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

func (r *makerRun) fail(err error) {
	r.failed.Store(true)
	r.stop(err)
}

// consumer returns a client of the source that reads the matching topics.
func (r *makerRun) consumer(topics pattern, more ...kgo.Opt) (*kgo.Client, error) {
	if topics.java == nil {
		return transport.NewClient(slices.Concat(r.Source, more, []kgo.Opt{kgo.ConsumeTopics(topics.goOnly.String()), kgo.ConsumeRegex()})...)
	}
	made, err := transport.NewClient(slices.Concat(r.Source, more, client.ByPattern(topics.java))...)
	if err == nil { // Follow ends when the client is closed
		// Verdict: harmless.
		client.Follow(made, topics.java, func(err error) { r.log.Warn("cannot list the topics that match --include", "error", err) })
	}
	return made, err
}

// makerStream is one member of the group.
type makerStream struct {
	*makerRun
	source *live.Consumer

	mu             sync.Mutex
	unacknowledged int           // how many records the target has yet to acknowledge
	acknowledged   chan struct{} // closed when that count is 0; nil before the first record
}

// run joins the group, and copies its partitions until ctx ends.
func (r *makerStream) run(ctx context.Context, topics pattern) (err error) {
	var h *handler.Handler
	if r.Handler != nil {
		if h, err = r.Handler(); err != nil {
			return err
		}
	}
	callbacks, err := live.Admit(r.Source)
	if err != nil {
		return fmt.Errorf("the consumer: %w", err)
	}
	// Partitions are revoked only between polls, when every fetched record has been passed to the producer.
	r.source = live.NewConsumer(live.ConsumerConfig{Policy: cursor.Policy{Commits: cursor.ByOwner},
		Revoked: func(_ []cursor.Partition, lost bool) {
			if !lost {
				r.commit()
			}
		}})
	err = r.source.Join(live.Membership{Callbacks: callbacks, Open: func(more ...kgo.Opt) (*kgo.Client, error) {
		return r.consumer(topics, append(more, kgo.DisableAutoCommit())...)
	}})
	if err != nil {
		return fmt.Errorf("the consumer: %w", err)
	}
	defer func() {
		r.source.Close()
		r.note(r.source.Notices())
	}()
	every := r.CommitEvery
	if every <= 0 {
		every = time.Minute
	}
	writing, release := withGracePeriod(ctx, flushTimeout) // a write waits while the producer's buffer is full
	defer release()
	for due := time.Now().Add(every); ctx.Err() == nil; {
		poll, cancel := context.WithDeadline(ctx, due)
		polled := r.source.Poll(poll, 10_000)
		cancel()
		r.note(polled.Notices)
		for _, b := range polled.Batches {
			for _, rec := range b.Records {
				out := &kgo.Record{Topic: rec.Topic, Partition: -1, Key: rec.Key, Value: rec.Value, Headers: rec.Headers,
					Timestamp: rec.Timestamp}
				if err := handle(h, out, func(out *kgo.Record) { r.write(writing, out) }); err != nil {
					r.fail(err) // before the member leaves its group, which would commit the record's offset
					return err
				}
			}
		}
		if !time.Now().Before(due) {
			r.commit()
			due = time.Now().Add(every)
		}
	}
	r.commit()
	return nil
}

func (r *makerStream) note(notices []live.Notice) {
	for _, n := range notices {
		// Verdict: harmless.
		r.log.Warn(n.String(), "cluster", "source")
	}
}

func (r *makerStream) write(ctx context.Context, rec *kgo.Record) {
	r.mu.Lock()
	if r.unacknowledged++; r.unacknowledged == 1 {
		r.acknowledged = make(chan struct{})
	}
	r.mu.Unlock()
	r.writer.Produce(ctx, rec, func(rec *kgo.Record, err error) {
		r.written(rec, err)
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.unacknowledged--; r.unacknowledged == 0 {
			close(r.acknowledged)
		}
	})
}

func (r *makerRun) written(rec *kgo.Record, err error) {
	switch {
	case err == nil || r.failed.Load():
	case errors.Is(err, context.Canceled): // the target has not answered during a stop, so the record is copied again after a restart
		r.failed.Store(true)
	case r.Drop:
		r.dropped.Add(1)
		// Verdict: setting errors.tolerance: The default stops the topic's flow at such a record.
		r.log.Error("the mirror skips a record that could not be written to the target cluster, because it is configured to drop such "+
			"records; the target topic will lack this record", "topic", rec.Topic, "error", err)
	default:
		r.fail(fmt.Errorf("writing to the topic %s: %w", rec.Topic, err))
	}
}

// flushTimeout is how long the target may take to acknowledge the remaining records before a commit, as at a rebalance or a shutdown.
const flushTimeout = 30 * time.Second

// commit commits the consumed offsets, once the target has acknowledged their records.
func (r *makerStream) commit() {
	if r.failed.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	r.mu.Lock()
	stored := r.acknowledged
	r.mu.Unlock()
	if stored != nil {
		select {
		case <-stored:
		case <-ctx.Done():
		}
	}
	if ctx.Err() != nil || r.failed.Load() {
		// Verdict: harmless.
		r.log.Warn("source offsets are not committed, because some records were not written to the target; they are mirrored again after a restart",
			"error", ctx.Err())
		return
	}
	r.source.FinishAll(cursor.Moved)
	if err := r.source.Commit(ctx); err != nil {
		// Verdict: harmless.
		r.log.Warn("cannot commit source offsets; the next commit covers them", "error", err)
	}
}
