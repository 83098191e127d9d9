package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/retry"
	"github.com/millrace-io/millrace/mirror/provenance"
)

// mesh copies into one region the topics that have the same name in all regions. See package provenance for the rule.
//
// One process at a time writes to a region, with one transactional producer. A transaction has copies from all upstreams, and for each
// partition that they belong to its new state. After any error, and when topics or upstreams change, all begins anew at the state.
type mesh struct {
	runner *Runner
	target string
	from   []string
	flow   Flow // any of those into the target: they choose the same topics
	log    *slog.Logger

	stateIDs live.IDs        // of the topics of the state and the index
	started  []string        // upstreams that were reported
	warned   map[string]bool // topics about which something was logged
	large    live.LargeTopics
}

// upstream is a region that a mesh reads.
type upstream struct {
	alias   string
	cluster string
	topics  kadm.TopicDetails
	admin   *kadm.Client
	client  *kgo.Client // under admin
	reader  *live.Reader
	logs    map[connect.TopicPartition]*provenance.Log
}

// key names a topic of the upstream in the state of a partition.
func (u *upstream) key(topic string) provenance.Source {
	return provenance.Source{Cluster: u.cluster, TopicID: u.topics[topic].ID.String()}
}

// errAgain ends a round that was in order: something has changed.
var errAgain = errors.New("topics or upstreams have changed")

// run mirrors until ctx ends.
func (m *mesh) run(ctx context.Context) {
	for ctx.Err() == nil {
		if err := m.serve(ctx); err != nil {
			m.log.Error("the region cannot be written to", "error", err)
			return
		}
	}
}

// serve mirrors while this process is the one of its group that has the state topic. It returns when ctx ends or the state is lost.
func (m *mesh) serve(ctx context.Context) error {
	for backoff := retry.Between(time.Second, 10*time.Second); ctx.Err() == nil; {
		var err error
		if m.stateIDs, err = m.makeStateTopics(ctx); err == nil {
			break
		}
		m.log.Warn("the region cannot be written to yet", "error", err)
		backoff.Wait(ctx)
	}
	ctx, unwatch, err := m.runner.whileKept(ctx, m.target, m.stateIDs)
	if err != nil {
		return err
	}
	defer unwatch()
	var stop context.CancelFunc
	var ended chan struct{}
	leave := func(context.Context, *kgo.Client, map[string][]int32) {
		if stop != nil {
			stop()
			<-ended
			stop = nil
		}
	}
	group, err := m.runner.open(m.target, "admin", kgo.ConsumerGroup("mm2-provenance"), kgo.SessionTimeout(10*time.Second), kgo.HeartbeatInterval(2*time.Second), kgo.ConsumeTopics(stateTopic), kgo.DisableAutoCommit(), kgo.OnPartitionsRevoked(leave), kgo.OnPartitionsLost(leave),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, given map[string][]int32) {
			if len(given[stateTopic]) == 0 || stop != nil {
				return
			}
			var turn context.Context
			turn, stop = context.WithCancel(ctx)
			done := make(chan struct{})
			ended = done
			go func() {
				defer close(done)
				var loops sync.WaitGroup
				loops.Go(func() { m.followGroups(turn) })
				m.write(turn)
				loops.Wait()
			}()
		}))
	if err != nil {
		return err
	}
	group.PauseFetchTopics(stateTopic)
	<-ctx.Done()
	group.CloseAllowingRebalance()
	leave(nil, nil, nil)
	return nil
}

// write copies until ctx ends.
func (m *mesh) write(ctx context.Context) {
	for backoff := retry.Between(time.Second, 10*time.Second); ctx.Err() == nil; {
		began := time.Now()
		err := m.round(ctx)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, errAgain) {
			continue
		}
		if time.Since(began) > time.Minute {
			backoff.Reset()
		}
		m.log.Warn("copying failed; retrying soon", "error", err)
		backoff.Wait(ctx)
	}
}

// reach asks an upstream for its id and topics.
func (m *mesh) reach(ctx context.Context, alias string) (*upstream, error) {
	client, err := m.runner.open(alias, "admin")
	if err != nil {
		return nil, err
	}
	u := &upstream{alias: alias, admin: kadm.NewClient(client), client: client, logs: map[connect.TopicPartition]*provenance.Log{}}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	found, err := u.admin.Metadata(ctx)
	if err == nil && found.Cluster == "" {
		err = errors.New("the cluster has no id")
	}
	if err == nil {
		err = m.flow.topics.keep(found.Topics, m.flow.policy.isHeartbeats)
	}
	if err != nil {
		client.Close()
		return nil, fmt.Errorf("%s: %w", alias, err)
	}
	found.Topics.FilterInternal()
	maps.DeleteFunc(found.Topics, func(name string, d kadm.TopicDetail) bool {
		return d.Err != nil || m.flow.policy.internal(name) || m.flow.policy.isHeartbeats(name)
	})
	u.cluster, u.topics = found.Cluster, found.Topics
	return u, nil
}

// shape is what a round depends on.
func (u *upstream) shape() string {
	if u == nil {
		return "away"
	}
	var b strings.Builder
	fmt.Fprint(&b, u.cluster)
	for _, t := range u.topics.Sorted() {
		fmt.Fprint(&b, " ", t.Topic, t.ID, len(t.Partitions))
	}
	return b.String()
}

// round copies until something changes or fails.
func (m *mesh) round(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	target, err := m.reach(ctx, m.target)
	if err != nil {
		return err
	}
	defer target.admin.Close()
	ids := map[string]string{target.cluster: m.target}
	var ups []*upstream
	shapes := map[string]string{}
	for _, alias := range m.from {
		u, err := m.reach(ctx, alias)
		if shapes[alias] = u.shape(); err != nil {
			m.log.Warn("an upstream is away", "error", err)
			continue
		}
		defer u.admin.Close()
		if other, taken := ids[u.cluster]; taken {
			return fmt.Errorf("%s and %s have the same cluster id %s: they are one cluster, or one is a clone of the other, and their records cannot be told apart", other, alias, u.cluster)
		}
		ids[u.cluster] = alias
		ups = append(ups, u)
	}
	if err := m.makeTopics(ctx, target, ups); err != nil {
		return err
	}
	shapes[m.target] = target.shape()
	w, err := m.takeOver(ctx, target)
	if err != nil {
		return err
	}
	defer w.producer.Close()
	if err := w.load(ctx, ups); err != nil {
		return err
	}
	for _, u := range ups {
		if err := m.subscribe(ctx, w, u); err != nil {
			return err
		}
		defer u.reader.Close()
	}
	if len(w.unsaved) > 0 {
		if err := w.transact(ctx, nil); err != nil {
			return err
		}
	}
	for _, u := range ups {
		if !slices.Contains(m.started, u.alias) {
			m.started = append(m.started, u.alias)
			m.runner.started(u.alias, m.target)
		}
	}
	young := map[string]bool{} // upstreams whose own mirrors are about to make topics that the target has
	for _, u := range ups {
		for _, t := range target.topics {
			young[u.alias] = young[u.alias] || len(u.topics[t.Topic].Partitions) < len(t.Partitions)
		}
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	arrivals := make(chan arrival)
	for _, u := range ups {
		watching.Go(func() { cancel(m.read(ctx, u, arrivals)) })
	}
	watching.Go(func() { m.watch(ctx, shapes, young, cancel) })
	watching.Go(func() {
		if err := w.ids.AwaitChange(ctx, w.producer); err != nil {
			m.log.Warn("a topic of the region is lost; it is filled again from the other regions", "error", err)
			cancel(errAgain)
		}
	})
	for {
		var batch []arrival
		records := 0
		select {
		case a := <-arrivals:
			batch, records = append(batch, a), a.Fetches.NumRecords()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		for more := true; more && records < 20_000; {
			select {
			case a := <-arrivals:
				batch, records = append(batch, a), records+a.Fetches.NumRecords()
			default:
				more = false
			}
		}
		if err := w.transact(ctx, batch); err != nil {
			if w.batches.Outgrown() {
				return errAgain
			}
			return err
		}
	}
}

// watch ends the round when an upstream comes back, or topics change.
func (m *mesh) watch(ctx context.Context, shapes map[string]string, young map[string]bool, again func(error)) {
	seconds := time.Duration(m.runner.Layout.number("refresh.topics.interval.seconds", 600)) * time.Second
	last := time.Now()
	for {
		select {
		case <-time.After(min(seconds, 3*time.Second)):
		case <-ctx.Done():
			return
		}
		all := time.Since(last) >= seconds
		for alias, before := range shapes {
			if !all && before != "away" && !young[alias] {
				continue
			}
			if u, err := m.reach(ctx, alias); err == nil { // one that goes away is waited for
				u.admin.Close()
				if u.shape() != before {
					again(errAgain)
					return
				}
			}
		}
		if all {
			last = time.Now()
		}
	}
}

// arrival is what an upstream has sent.
type arrival struct {
	from *upstream
	live.Polled
}

// read passes on the records of an upstream, until ctx ends or a topic is not as the round has found it.
func (m *mesh) read(ctx context.Context, u *upstream, to chan<- arrival) error {
	for ctx.Err() == nil {
		polled := u.reader.Poll(ctx, 10_000)
		for _, n := range polled.Notices {
			if n.Kind == live.Replaced || n.Kind == live.Grown {
				m.log.Warn(n.String(), "from", u.alias)
				return errAgain
			}
			if errors.Is(n.Err, kerr.SaslAuthenticationFailed) {
				m.log.Warn(n.String(), "from", u.alias)
			}
		}
		for _, fetch := range polled.Fetches {
			for _, t := range fetch.Topics { // its records would get the origin of the old topic
				if id := kadm.TopicID(t.TopicID); id != (kadm.TopicID{}) && id != u.topics[t.Topic].ID {
					return fmt.Errorf("the topic %s of %s was deleted and created again", t.Topic, u.alias)
				}
			}
		}
		polled.Errors = slices.DeleteFunc(polled.Errors, func(e kgo.FetchError) bool { return kerr.IsRetriable(e.Err) })
		if polled.Fetches.NumRecords() == 0 && len(polled.Errors) == 0 {
			continue
		}
		select {
		case to <- arrival{u, polled}:
		case <-ctx.Done():
		}
	}
	return nil
}

// subscribe begins to read an upstream where each partition's state says. One that has no state yet is read from a single upstream to its end
// first: two logs that begin at different records would leave a hole.
func (m *mesh) subscribe(ctx context.Context, w *writer, u *upstream) (err error) {
	starts, ends, err := bounds(ctx, u.admin, u.topics.Names()...)
	if err != nil {
		return err
	}
	cut, err := cutLogs(ctx, u, w.parts)
	if err != nil {
		return err
	}
	begin := map[string]map[int32]kgo.Offset{}
	for tp, p := range w.parts {
		start, is := starts.Lookup(tp.Topic, tp.Partition)
		if !is {
			continue
		}
		u.logs[tp] = &provenance.Log{Source: u.key(tp.Topic), Topic: tp.Topic, Partition: tp.Partition}
		at, known := p.next(u.key(tp.Topic))
		waits := p.awaitsTurn(u.key(tp.Topic))
		if !known {
			at = start.Offset
		}
		// From now on, records that the upstream deletes unread are a gap. One that waits for its turn gets no such position: its
		// retention deletes copies of the records that the first upstream brings.
		if !known && !waits {
			p.Begun[u.key(tp.Topic)], w.unsaved[tp] = at, p
		}
		if end, _ := ends.Lookup(tp.Topic, tp.Partition); at > end.Offset || cut[tp] { // what is held is left out
			at = start.Offset
		}
		if at < start.Offset {
			if !strings.EqualFold(m.runner.Layout.get(u.alias, m.target, "provenance.accept.gaps", "false"), "true") {
				m.log.Error("records were deleted before they were copied; provenance.accept.gaps=true continues without them", "from", u.alias, "topic", tp.Topic, "partition", tp.Partition, "first", at, "last", start.Offset-1)
				continue
			}
			if err := w.accept(ctx, u, Gap{tp, max(at, p.heldBefore(u.key(tp.Topic))), start.Offset - 1, false}); err != nil {
				return err
			}
			at = start.Offset
		}
		if waits {
			p.later = append(p.later, later{u, at})
			continue
		}
		if begin[tp.Topic] == nil {
			begin[tp.Topic] = map[int32]kgo.Offset{}
		}
		begin[tp.Topic][tp.Partition] = kgo.NewOffset().At(at)
	}
	u.reader, err = live.NewReader(live.ReaderConfig{Mode: live.Staying, Open: func(more ...kgo.Opt) (*kgo.Client, error) {
		return m.runner.open(u.alias, "consumer",
			append(more, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NoResetOffset()))...)
	}})
	if err != nil {
		return err
	}
	for name, t := range u.topics {
		u.reader.Follow(name, int32(len(t.Partitions)))
	}
	u.reader.Assign(begin)
	return nil
}

// accept logs a gap, and stores it with the next transaction. It is empty if other flows have brought its records.
func (w *writer) accept(ctx context.Context, u *upstream, g Gap) error {
	if g.First > g.Last {
		return nil
	}
	w.mesh.warn(u.alias+" "+g.String(), g.String()+"; continuing without them", "from", u.alias)
	record, err := g.record(ctx, w.target.admin, indexTopic, g.Topic, u.cluster, idText(u.topics[g.Topic].ID))
	if err == nil {
		w.gaps = append(w.gaps, record)
	}
	return err
}

// open makes a client of a cluster. role is consumer, producer or admin.
func (r *Runner) open(alias, role string, more ...kgo.Opt) (*kgo.Client, error) {
	opts, err := r.options(alias, role)
	if err != nil {
		return nil, err
	}
	return kgo.NewClient(append(opts, more...)...)
}

// options returns those of the clients of a cluster that have a role.
func (r *Runner) options(alias, role string) ([]kgo.Opt, error) {
	props := map[string]string{"client.id": "mirror-" + alias}
	of := r.Layout.cluster(alias)
	for key, value := range of {
		if isClient(key) {
			props[key] = value
		}
	}
	for key, value := range of {
		if rest, is := strings.CutPrefix(key, role+"."); is {
			props[rest] = value
		}
	}
	opts, err := r.Client.translate(props, role)
	return slices.Concat(opts, []kgo.Opt{kgo.MetadataMaxAge(metadataAge), kgo.MetadataMinAge(time.Second)}), err
}
