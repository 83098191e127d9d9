package backup_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

const patience = 2 * time.Minute

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func bound(name string, otherwise int) int {
	n, _ := strconv.Atoi(os.Getenv(name))
	return cmp.Or(n, otherwise)
}

// millrace runs a command that must succeed.
func millrace(t testing.TB, input, line string) string {
	t.Helper()
	out, errs, err := node.Run(t, input, strings.Fields(line)...)
	if err != nil {
		t.Fatalf("millrace %s: %v\n%s%s", line, err, out, errs)
	}
	return out
}

func background(t testing.TB, line string) *process.Process {
	return process.Start(t, line, exec.Command(node.Binary(t), strings.Fields(line)...))
}

// connection says how clients reach a cluster.
type connection []kgo.Opt

func plain(addresses string) connection {
	return connection{kgo.SeedBrokers(strings.Split(addresses, ",")...)}
}

func (c connection) with(more ...kgo.Opt) []kgo.Opt {
	return slices.Concat(c, more, []kgo.Opt{kgo.MetadataMinAge(50 * time.Millisecond), kgo.FetchMaxWait(100 * time.Millisecond)})
}

// repeat calls work again and again, until stop is called or the test ends.
func repeat(t testing.TB, work func(context.Context)) (stop func()) {
	return every(t, 5*time.Millisecond, work)
}

// every is repeat at an interval. Work that takes longer delays the next call.
func every(t testing.TB, interval time.Duration, work func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for ctx.Err() == nil {
			select {
			case <-ticker.C:
				work(ctx)
			case <-ctx.Done():
			}
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// feed writes distinct records to app-in.
func (c connection) feed(t testing.TB) (stop func()) {
	client := must(kgo.NewClient(c.with()...))
	end := repeat(t, func(ctx context.Context) {
		id := []byte(rand.Text())
		client.TryProduce(ctx, &kgo.Record{Topic: "app-in", Key: id, Value: id}, nil)
	})
	t.Cleanup(client.Close)
	return func() {
		end()
		client.Close()
	}
}

// application copies app-in to app-a and app-b exactly once. It aborts every fifth transaction, and starts anew after an error.
type application struct {
	commits atomic.Int64
	stop    func()
}

func (c connection) application(t testing.TB) *application {
	a := new(application)
	a.stop = repeat(t, func(ctx context.Context) {
		s := must(kgo.NewGroupTransactSession(c.with(kgo.WithContext(ctx), kgo.TransactionalID("app"), kgo.ConsumerGroup("app"),
			kgo.InstanceID("only"), kgo.ConsumeTopics("app-in"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...))
		defer s.Close()
		_, _, err := s.Client().ProducerID(ctx) // ends the last transaction, whose offsets the group would wait for
		for n := 1; err == nil; n++ {
			err = a.transact(ctx, s, n%5 != 0)
		}
	})
	return a
}

func (a *application) transact(ctx context.Context, s *kgo.GroupTransactSession, commit kgo.TransactionEndTry) error {
	var out []*kgo.Record
	for _, r := range s.PollFetches(ctx).Records() {
		out = append(out, &kgo.Record{Topic: "app-a", Key: r.Key, Value: r.Value}, &kgo.Record{Topic: "app-b", Value: r.Value})
	}
	if err := cmp.Or(ctx.Err(), s.Begin()); err != nil {
		return err
	}
	written := make(chan error, 1) // ProduceSync ignores its context for records that it has sent to a dead broker
	go func() { written <- s.ProduceSync(ctx, out...).FirstErr() }()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case err := <-written:
		if err != nil {
			return err
		}
	}
	committed, err := s.End(ctx, commit)
	if committed {
		a.commits.Add(1)
	}
	return err
}

func (a *application) awaitCommits(t testing.TB, more int64) {
	t.Helper()
	goal := a.commits.Load() + more
	testrun.Await(t, patience, "commits of the application", func() bool { return a.commits.Load() >= goal })
}

func createTopics(t testing.TB, flags string) {
	for _, topic := range []string{"app-in", "app-a", "app-b"} {
		millrace(t, "", "topic create "+topic+" --partitions 3 "+flags)
	}
}

// goesOn runs the application on a restored cluster with some new input, and checks that each record is in both outputs once.
func (c connection) goesOn(t testing.TB, flags string) {
	t.Helper()
	read := func(topic string) []string {
		return slices.Sorted(strings.FieldsSeq(millrace(t, "", "consume "+topic+" -X isolation.level=read_committed "+flags)))
	}
	restored := len(read("app-a"))
	millrace(t, "new-1\nnew-2\nnew-3\n", "produce app-in "+flags)
	app, admin := c.application(t), must(kadm.NewOptClient(c.with()...))
	defer admin.Close()
	testrun.Await(t, patience, "the application to reach the end of its input", func() bool { return finished(t.Context(), admin) })
	app.stop()
	in := read("app-in")
	if a, b := read("app-a"), read("app-b"); restored == 0 || !slices.Equal(a, in) || !slices.Equal(b, in) {
		t.Errorf("the outputs, of %d and %d records, differ from the input, of %d; %d were restored", len(a), len(b), len(in), restored)
	}
	t.Logf("%d records, of which %d were processed before the point", len(in), restored)
}

// finished reports whether the application has committed all its input, and its last transaction has its markers.
func finished(ctx context.Context, admin *kadm.Client) bool {
	committed, err := admin.FetchOffsets(ctx, "app")
	ends, errEnds := admin.ListEndOffsets(ctx, "app-in", "app-a", "app-b")
	stable, errStable := admin.ListCommittedOffsets(ctx, "app-a", "app-b")
	done := cmp.Or(err, errEnds, errStable, ends.Error(), stable.Error()) == nil
	ends.Each(func(end kadm.ListedOffset) {
		done = done && max(committed[end.Topic][end.Partition].At, stable[end.Topic][end.Partition].Offset) >= end.Offset
	})
	return done
}

// pointsOf returns the times of a backup's points of a kind after a time.
func pointsOf(t testing.TB, dir string, kind format.Kind, after time.Time) (times []time.Time) {
	b, err := format.Open(t.Context(), must(store.Open(dir)))
	if errors.Is(err, format.ErrNoBackup) {
		return nil
	}
	check(err)
	for _, p := range b.Points {
		if h := must(b.Header(t.Context(), p.Number)); h.Kind == kind && h.Time.After(after) {
			times = append(times, h.Time)
		}
	}
	return times
}

// awaitPoint waits for an exact point with all that has happened. The first one may have begun before.
func awaitPoint(t testing.TB, dir string) {
	t.Helper()
	awaitPoints(t, dir, format.Exact, time.Now(), 2)
}

// awaitPoints is pointsOf, once there are at least n.
func awaitPoints(t testing.TB, dir string, kind format.Kind, after time.Time, n int) (times []time.Time) {
	t.Helper()
	testrun.Await(t, patience, kind.String()+" points", func() bool {
		times = pointsOf(t, dir, kind, after)
		return len(times) >= n
	})
	return times
}
