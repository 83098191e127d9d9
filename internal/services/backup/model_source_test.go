package backup

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/backupproto"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// modelSource lets the real writer copy a world. The writer has no switches for its rules: to take one away, the source withholds
// the evidence for it, or answers later than the writer has asked.
type modelSource struct {
	*world
	without string
	holds   bool
	step    time.Duration // of the world

	lists   int                          // since the probe
	afterB  []func()                     // answers that come late
	truth   map[string][]entry           // each log when its end was last read
	truthAt map[int64]map[string][]entry // by time
}

var errFenced = errors.New("fenced")

func (m *modelSource) time() time.Time {
	return time.Unix(1_700_000_000, 0).Add(time.Duration(m.now) * m.step)
}

func (m *modelSource) id(n int) (id kafka.TopicID) {
	if id[0] = 1; m.without != "8a" {
		binary.BigEndian.PutUint64(id[8:], uint64(n))
	}
	return id
}

func (m *modelSource) viewOf(allBrokers bool) *view {
	v := &view{topics: map[string]topicView{}, txnCoordinators: []leader{{}}}
	for name, l := range m.metadata(allBrokers) {
		v.topics[name] = topicView{m.id(l.id), 1, []leader{{0, int32(l.epoch)}}}
	}
	if m.without != "3b" {
		v.txnCoordinators[0].epoch = int32(m.txnEpoch)
	}
	return v
}

func (m *modelSource) view(context.Context) (*view, error) { return m.viewOf(false), nil }

func (m *modelSource) views(_ context.Context, before *view) ([]*view, error) {
	v := m.viewOf(m.without != "6b")
	if m.without == "6a" {
		v.topics = before.topics
	}
	return []*view{v}, nil
}

func (m *modelSource) offsets(_ context.Context, of []*partition, which offsetKind) (all []int64, err error) {
	all = make([]int64, len(of))
	for _, i := range m.rnd.Perm(len(of)) {
		if m.rnd.Intn(3) == 0 { // another broker
			m.tick()
		}
		name := of[i].topic.name
		switch log, ok := m.log(name, int(of[i].leader.epoch)); {
		case !ok:
			all[i], err = -1, errFenced
		case which == logStart:
			m.answer("4b", func() { all[i] = int64(m.part(name).start) })
		case which == highWatermark:
			all[i], m.truth[name] = int64(len(log)), log
		case m.without == "9":
			all[i] = math.MaxInt64
		default:
			all[i] = int64(stable(log))
		}
	}
	if which == highWatermark && m.lists == 2 {
		for _, late := range m.afterB {
			late()
		}
		m.afterB, m.truthAt[m.time().UnixMilli()] = nil, maps.Clone(m.truth)
	}
	return all, err
}

// answer fills in an answer now, and without the rule again after B.
func (m *modelSource) answer(rule string, fill func()) {
	if fill(); m.without == rule {
		m.afterB = append(m.afterB, fill)
	}
}

func (m *modelSource) fetch(_ context.Context, copies []*logCopy, _ int) []fetched {
	all := make([]fetched, len(copies))
	for _, i := range m.rnd.Perm(len(copies)) {
		m.tick()
		all[i] = m.fetchOne(copies[i])
	}
	return all
}

func (m *modelSource) fetchOne(c *logCopy) fetched {
	p, next := m.part(c.of.topic.name), int(c.Next)
	log, ok := m.log(p.name, int(c.of.leader.epoch))
	switch {
	case !ok || m.id(p.id) != c.of.topic.id || len(log) < p.start:
		return fetched{err: errFenced}
	case len(log) < next, m.without != "8c" && next < p.start, m.without != "8b" && c.Epoch >= 0 && log[next-1].epoch != int(c.Epoch):
		return fetched{err: errOutOfRange}
	}
	f := fetched{responded: true, start: int64(p.start), high: int64(len(log))}
	for _, e := range log[max(next, p.start):] {
		if !p.removed[e.off] {
			f.batches = append(f.batches, m.batch(e)...)
		} else if m.without == "7" && c.span != nil {
			f.batches = append(f.batches, m.batch(entry{off: e.off, epoch: e.epoch})...) // fills the gap; the checks skip it
		}
	}
	if m.rnd.Intn(10) == 0 { // the response is full
		f.batches = f.batches[:m.rnd.Intn(len(f.batches)+1)]
	}
	return f
}

// batch encodes an entry. The timestamp is its serial number.
func (m *modelSource) batch(e entry) []byte {
	if e.kind != dataEntry {
		return record.AppendMarker(nil, int64(e.off), int32(e.epoch),
			record.Marker{ProducerID: int64(e.pid), Commit: e.kind == commitEntry && m.without != "1", Timestamp: int64(e.serial)})
	}
	o := record.NewBuilderOptions()
	o.BaseOffset, o.LeaderEpoch = int64(e.off), int32(e.epoch)
	b := record.NewBuilder(o)
	b.Append(record.Record{Timestamp: int64(e.serial)})
	return b.Build(nil)
}

func (m *modelSource) probe(context.Context, *view, []string) error {
	if m.lists, m.afterB = 0, nil; !m.world.probe() && m.without != "3a" {
		return errMoved
	}
	return nil
}

func (m *modelSource) hold(_ context.Context, _ *view, ask backupproto.Action) backupproto.Outcome {
	if !m.holds {
		return backupproto.Unsupported
	}
	if m.holdUntil = 0; ask == backupproto.Hold {
		m.world.hold()
	}
	return backupproto.Held
}

func (m *modelSource) committing(context.Context, *view) error {
	rule := []string{"2a", "2b"}[m.lists]
	if m.lists++; slices.Contains(slices.Collect(maps.Values(m.listTransactions())), prepareCommit) && m.without != rule {
		return errCommitting
	}
	return nil
}

func (m *modelSource) groups(_ context.Context, _ *view, _ []format.Group, stable bool) (all []format.Group, err error) {
	all = make([]format.Group, len(m.reads))
	m.answer("4a", func() {
		offsets, unstable := m.offsetFetch()
		for i, name := range slices.Sorted(maps.Keys(offsets)) {
			all[i] = format.Group{Name: name, Offsets: []format.Offset{{Topic: m.reads[name].name, Offset: int64(offsets[name])}}}
		}
		if stable && unstable && m.without != "2c" {
			err = errUnstable
		}
	})
	return all, err
}

func (m *modelSource) topicSettings(_ context.Context, topics []string) map[string]described {
	all, ms := map[string]described{}, deleteRetention*m.step.Milliseconds()
	if m.without == "8d" {
		ms = math.MaxInt64
	}
	for _, name := range topics {
		all[name] = described{TopicSettings: format.TopicSettings{Configs: map[string]string{"delete.retention.ms": strconv.FormatInt(ms, 10)}}}
	}
	return all
}

func (m *modelSource) hidden(context.Context, []string) ([]string, error) { return nil, nil }
func (m *modelSource) oldestProducer(context.Context, *partition) int64   { return -1 }
func (m *modelSource) letters(context.Context, string) ([]transfer.StoredLetter, error) {
	return nil, nil
}

func (m *modelSource) clusterSettings(context.Context, *format.Settings, []format.Group) ([]string, error) {
	return nil, nil
}
