// Package clickstream is the workload by which continuous views are tested and measured: the events of a shop, and five jobs over them.
package clickstream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The topics. Both have the user as their key, and the same partitions, as Kafka Streams needs it.
const (
	Events     = "events"
	Profiles   = "profiles"
	Partitions = 4
)

// Spacing is the time between two events, at which 5 million of them last ten days.
const Spacing = 10 * 24 * time.Hour / 5_000_000

const (
	pages, countries = 50_000, 20
	// maxDisorder is how long before its record an event can have happened.
	maxDisorder = 5 * time.Minute
	// maxSkew is how far, in event time, one partition can be ahead of another. The jobs' lateness must cover it.
	maxSkew = 15 * time.Minute
)

// Generator writes the same records for the same arguments. One event in fifty repeats an earlier one, and one in a hundred comes with a
// change of a profile.
type Generator struct {
	// EventsCopy and ProfilesCopy, unless nil, get each record as a line of CSV. Their times are milliseconds since 1970.
	EventsCopy, ProfilesCopy io.Writer
	// Acknowledged, unless nil, is called for each new event that the broker has stored.
	Acknowledged func(id int, partition int32)

	client  *kgo.Client
	dice    *rand.Rand
	popular *rand.Zipf
	users   int
	spacing time.Duration

	now     time.Time // the timestamp of the last record
	written int
	active  []int    // the users who are in a session
	recent  [8]event // by id, in a ring
	failure kgo.FirstErrPromise
}

type event struct {
	id, uid, page, cents int
	clicked              time.Time
}

// NewGenerator creates the topics. The first record gets the timestamp start. The client must partition by key.
func NewGenerator(ctx context.Context, client *kgo.Client, seed uint64, users int, start time.Time, spacing time.Duration) (*Generator, error) {
	g := &Generator{client: client, dice: rand.New(rand.NewPCG(seed, 0)), users: users, spacing: spacing, now: start.Truncate(time.Millisecond)}
	g.popular = rand.NewZipf(g.dice, 1.1, 1, pages-1)
	g.active = make([]int, max(1, int(5*time.Minute/spacing))) // so a user clicks every five minutes
	for i := range g.active {
		g.active[i] = g.dice.IntN(users)
	}
	created, err := kadm.NewClient(client).CreateTopics(ctx, Partitions, -1, map[string]*string{"retention.ms": new("-1")}, Events, Profiles)
	return g, errors.Join(err, created.Error())
}

// Written returns the number of events so far. It is above all their ids.
func (g *Generator) Written() int { return g.written }

// WriteProfiles writes the first profile of each user.
func (g *Generator) WriteProfiles(ctx context.Context) error {
	for uid := range g.users {
		g.writeProfile(ctx, uid)
	}
	return g.flush(ctx)
}

func (g *Generator) writeProfile(ctx context.Context, uid int) {
	limit := 9000 + g.dice.IntN(2000)
	value := fmt.Appendf(nil, `{"uid":%d,"max_cents":%d}`, uid, limit)
	g.client.Produce(ctx, &kgo.Record{Topic: Profiles, Key: keyOf(uid), Value: value, Timestamp: g.now}, g.failure.Promise())
	if g.ProfilesCopy != nil {
		fmt.Fprintf(g.ProfilesCopy, "%d,%d,%d\n", g.now.UnixMilli(), uid, limit)
	}
}

func keyOf(uid int) []byte { return strconv.AppendInt(nil, int64(uid), 10) }

func (g *Generator) flush(ctx context.Context) error {
	return errors.Join(g.client.Flush(ctx), g.failure.Err())
}

// WriteEvents returns once the broker has stored so many further events. A changed profile is stored before the events that meet it.
func (g *Generator) WriteEvents(ctx context.Context, count int) error {
	for count > 0 {
		records, promises := make([]*kgo.Record, min(count, max(1, int(maxSkew/g.spacing)))), []func(*kgo.Record, error){}
		for i := range records {
			if g.now = g.now.Add(g.spacing); g.dice.IntN(100) == 0 {
				g.writeProfile(ctx, g.active[g.dice.IntN(len(g.active))])
			}
			e, isNew := g.next()
			records[i], promises = g.recordOf(e), append(promises, g.promiseOf(e, isNew))
		}
		if err := g.client.Flush(ctx); err != nil {
			return err
		}
		for i, r := range records {
			g.client.Produce(ctx, r, promises[i])
		}
		if err := g.flush(ctx); err != nil {
			return err
		}
		count -= len(records)
	}
	return nil
}

func (g *Generator) promiseOf(e event, isNew bool) func(*kgo.Record, error) {
	done := g.failure.Promise()
	if g.Acknowledged == nil || !isNew {
		return done
	}
	return func(r *kgo.Record, err error) {
		g.Acknowledged(e.id, r.Partition)
		done(r, err)
	}
}

func (g *Generator) next() (_ event, isNew bool) {
	id := g.written
	g.written++
	slot := &g.recent[id%len(g.recent)]
	if id >= len(g.recent) && g.dice.IntN(50) == 0 && g.now.Sub(slot.clicked) < 2*maxDisorder {
		return *slot, false
	}
	user := &g.active[g.dice.IntN(len(g.active))]
	if g.dice.IntN(10) == 0 {
		*user = g.dice.IntN(g.users)
	}
	clicked := g.now.Add(-time.Duration(g.dice.Int64N(int64(maxDisorder)))).Truncate(time.Millisecond)
	*slot = event{id, *user, int(g.popular.Uint64()), 1 + g.dice.IntN(10_000), clicked}
	return *slot, true
}

// recordOf returns an event as JSON of about 100 bytes.
func (g *Generator) recordOf(e event) *kgo.Record {
	country := e.uid % countries
	value := fmt.Appendf(make([]byte, 0, 128), `{"id":%d,"uid":%d,"page":"/p/%d","country":"c%d","cents":%d,"clicked":"`, e.id, e.uid, e.page, country, e.cents)
	value = append(e.clicked.UTC().AppendFormat(value, "2006-01-02T15:04:05.000Z"), `"}`...)
	if g.EventsCopy != nil {
		fmt.Fprintf(g.EventsCopy, "%d,%d,%d,/p/%d,c%d,%d,%d\n", g.now.UnixMilli(), e.id, e.uid, e.page, country, e.cents, e.clicked.UnixMilli())
	}
	return &kgo.Record{Topic: Events, Key: keyOf(e.uid), Value: value, Timestamp: g.now}
}
