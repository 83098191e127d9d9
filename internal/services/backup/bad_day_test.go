package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// ticking is a source that grows with the clock. The topic "long" keeps all records, "short" the last five, and "idle" has three.
// "long" has transactions. The settings change every few ticks.
type ticking struct {
	steady
	began time.Time
	tick  time.Duration

	// changing adds "rare", which seldom grows, and "anew", which is created again and again. A fetch then gives a renewal only
	// renewalBatches.
	changing       bool
	renewalBatches int64
}

const ticksOfAnew = 7

// nameWithID differs for the topics that have had a name.
func nameWithID(topic string, id kafka.TopicID) string {
	return topic + strings.Repeat("'", int(id[1]))
}

var tickingTopics = []string{"idle", "long", "short"}

// serialOf is in the record at an offset.
func serialOf(topic string, offset int64) int64 {
	return int64(len(topic))<<32 + int64(topic[0])<<24 + offset
}

// In "long", two producers take turns to abort. A round has a record of each, one without a transaction, and their two markers.
const roundOffsets = 5

func commitsAt(offset, producer int64) bool { return (offset/roundOffsets+producer)%2 == 0 }

func tickingBatch(topic string, offset int64) []byte {
	o, serial := record.NewBuilderOptions(), serialOf(topic, offset)
	o.BaseOffset, o.LeaderEpoch = offset, 0
	switch step := offset % roundOffsets; {
	case topic != "long" || step == 2:
	case step < 2:
		o.ProducerID, o.ProducerEpoch, o.BaseSequence, o.Transactional = step+1, 0, 0, true
	default:
		return record.AppendMarker(nil, offset, 0, record.Marker{ProducerID: step - 2, Commit: commitsAt(offset, step-2), Timestamp: serial})
	}
	b := record.NewBuilder(o)
	b.Append(record.Record{Timestamp: serial})
	return b.Build(nil)
}

func (s *ticking) ticks() int64 { return int64(time.Since(s.began) / s.tick) }

func (s *ticking) span(topic string) (start, end int64) {
	switch end = 3 + s.ticks(); topic {
	case "idle":
		return 0, 3
	case "rare":
		return 0, end / 5
	case "anew":
		return 0, s.ticks() % ticksOfAnew
	case "short":
		return max(0, end-5), end
	}
	return 0, end
}

func (s *ticking) view(context.Context) (*view, error) {
	v := &view{clusterID: "ticking", topics: map[string]topicView{}, txnCoordinators: []leader{{}}}
	for i, name := range tickingTopics {
		v.topics[name] = topicView{kafka.TopicID{byte(i + 1)}, 1, make([]leader, 1)}
	}
	if s.changing {
		v.topics["rare"] = topicView{kafka.TopicID{4}, 1, make([]leader, 1)}
		v.topics["anew"] = topicView{kafka.TopicID{5, byte(s.ticks() / ticksOfAnew)}, 1, make([]leader, 1)}
	}
	return v, nil
}

func (s *ticking) groups(context.Context, *view, []format.Group, bool) ([]format.Group, error) {
	return []format.Group{{Name: "g", Offsets: []format.Offset{{Topic: "long", Offset: s.ticks()}}}}, nil
}

func (s *ticking) topicSettings(_ context.Context, topics []string) map[string]described {
	all := map[string]described{}
	for _, name := range topics {
		all[name] = described{TopicSettings: format.TopicSettings{Configs: map[string]string{"epoch": fmt.Sprint(s.ticks() / 9)}}}
	}
	return all
}

func (s *ticking) offsets(_ context.Context, of []*partition, which offsetKind) (all []int64, _ error) {
	for _, p := range of {
		start, end := s.span(p.topic.name)
		all = append(all, []int64{start, end, end}[which])
	}
	return all, nil
}

func (s *ticking) fetch(_ context.Context, copies []*logCopy, _ int) (all []fetched) {
	for _, c := range copies {
		f := fetched{responded: true, first: true}
		f.start, f.high = s.span(c.of.topic.name)
		if c.Next < f.start {
			f.err = errOutOfRange
		}
		if t := c.of.topic; t.name == "anew" && int64(t.id[1]) != s.ticks()/ticksOfAnew {
			f.err = errChanged
		}
		end := f.high
		if s.changing && c == c.of.renewal {
			end = min(end, c.Next+s.renewalBatches)
		}
		for offset := c.Next; offset < end; offset++ {
			f.batches = append(f.batches, tickingBatch(nameWithID(c.of.topic.name, c.of.topic.id), offset)...)
		}
		all = append(all, f)
	}
	return all
}

// badDay is one test run. The store damages one object or a few responses, and the test follows the advice that the backup prints.
type badDay struct {
	*testing.T
	random  *rand.Rand
	store   *badStore
	source  *ticking
	options Options
	service *client // the running backup's view of the store
	stop    func()
	ended   chan error

	how     harm
	key     string // of the harmed object; "" if only answers are harmed
	history []string
}

func (d *badDay) tell(text string, args ...any) {
	d.history = append(d.history, fmt.Sprintf(text, args...))
}

func (d *badDay) require(ok bool, text string, args ...any) {
	if !ok {
		d.Helper()
		d.Fatalf("%s\nafter: %s", fmt.Sprintf(text, args...), strings.Join(d.history, "; "))
	}
}

func (d *badDay) chance(one int) bool { return d.random.IntN(one) == 0 }

// runWriter is Run for the ticking source. The writer looks for records twice between points.
func (d *badDay) runWriter(ctx context.Context, o Options) error {
	return runSenior(ctx, o, func(w *writer) error {
		w.source = d.source
		w.sleep = func(ctx context.Context, pause time.Duration) error {
			if pause == time.Second {
				pause = o.Every / 2
			}
			return retry.Sleep(ctx, pause)
		}
		return w.run(ctx)
	})
}

func (d *badDay) start(renewNow ...string) {
	ctx, cancel := context.WithCancel(d.Context())
	o, ended := d.options, make(chan error, 1)
	o.RenewNow, d.ended = renewNow, ended
	go func() {
		err := d.runWriter(ctx, o)
		if strings.Contains(fmt.Sprint(err), "with both --keep and --thin") {
			o.Thin = NoThinning
			err = d.runWriter(ctx, o)
		}
		ended <- err
	}()
	d.stop = func() {
		d.runs()
		cancel()
		err := <-ended
		d.require(err == nil, "the stopped backup has failed: %v", err)
		d.stop = nil
	}
}

func (d *badDay) runs() {
	d.Helper()
	select {
	case err := <-d.ended:
		d.require(false, "the backup has ended: %v", err)
	default:
	}
}

func (d *badDay) pass(points int) {
	d.Helper()
	time.Sleep(time.Duration(points) * d.options.Every)
	synctest.Wait()
	d.runs()
}

// command returns the store for one command. If the day harms answers, it harms one of this command's.
func (d *badDay) command(requests int) *client {
	c := &client{badStore: d.store}
	if d.key == "" {
		c.spoilAnswer(requests, d.how, d.random.IntN(1<<30))
	}
	return c
}

// outcome is what a restore of a point gives.
type outcome struct {
	time    time.Time
	lacking []string // the topics that lack records or their settings
	missing []restore.Missing
	records map[int64]bool // by serialOf
}

func (o outcome) within(from, to time.Time) bool { return !o.time.Before(from) && !o.time.After(to) }

// restore reads a point as a restore with --skip-damaged does, and compares each record with the source's.
func (d *badDay) restore(b *format.Backup, p *format.Point) outcome {
	g, err := restore.Read(d.Context(), b, p, restore.Request{SkipDamaged: true}, nil)
	d.require(err == nil, "point %d with --skip-damaged: %v", p.Number, err)
	missing, _ := g.Damage(func(string) bool { return true })
	o := outcome{time: p.Time, missing: missing, records: map[int64]bool{}}
	for _, t := range g.View.Topics {
		cut, got := t.Partitions[0].Cut, map[int64]int{}
		batches := batchesOf(g.View.Index, cut)
		d.judgeTransactions(p, batches)
		for _, batch := range batches {
			serial := serialOf(nameWithID(t.Name, t.ID), batch.BaseOffset())
			o.records[serial] = true
			d.require(batch.MaxTimestamp() == serial, "point %d has a wrong record in %s", p.Number, t.Name)
			got[batch.BaseOffset()]++
		}
		whole := t.Configs["retention.ms"] == "" // the settings of another point have it
		d.require(whole || strings.Contains(fmt.Sprint(g.Notes), "are lost"), "point %d has other settings without a note", p.Number)
		for _, m := range missing {
			for offset := m.First; m.Topic == t.Name && offset <= m.Last; offset++ {
				got[offset]++
				whole = false
			}
		}
		for offset := cut.Start; offset < cut.End; offset++ {
			d.require(got[offset] == 1, "point %d restores or lists offset %d of %s %d times", p.Number, offset, t.Name, got[offset])
		}
		if !whole {
			o.lacking = append(o.lacking, t.Name)
		}
	}
	return o
}

// judgeTransactions reads as a consumer with read_committed does: the next marker of its producer decides a batch.
func (d *badDay) judgeTransactions(p *format.Point, batches []record.Batch) {
	commits := map[int64]bool{}
	for _, b := range slices.Backward(batches) {
		if b.Control() {
			marker, _, err := b.Marker(nil)
			succeeds(d, err)
			commits[b.ProducerID()] = marker.Commit
		} else if commits[b.ProducerID()] {
			d.require(commitsAt(b.BaseOffset(), b.ProducerID()), "point %d commits the aborted offset %d", p.Number, b.BaseOffset())
		}
	}
}

// outcomes restores the wanted points that are kept and can be read.
func (d *badDay) outcomes(wanted func(number int64) bool) map[int64]outcome {
	b := must(format.Open(d.Context(), &client{badStore: d.store}))
	kept, all := must(b.Kept(d.Context())), map[int64]outcome{}
	for _, l := range b.Points {
		if !kept.Has(l.Number) || !wanted(l.Number) {
			continue
		}
		if p, err := b.Point(d.Context(), l.Number); !format.Unavailable(err) {
			all[l.Number] = d.restore(b, must(p, err))
		}
	}
	return all
}

// judgeStatusAndPlan compares them with a restore of the newest exact point. known says that the damage must be known to them.
func (d *badDay) judgeStatusAndPlan(known bool) {
	s, err := ReadStatus(d.Context(), d.command(14))
	d.require(err == nil, "status: %v", err)
	d.require(d.key != "" || s.Faults == nil && len(s.Warnings) == len(d.warnings()), "status of a whole backup: %+v", s)
	b, err := format.Open(d.Context(), d.command(4))
	d.require(err == nil, "open: %v", err)
	p, notes, err := restore.Choose(d.Context(), b, restore.Request{SkipDamaged: true})
	if errors.Is(err, format.ErrNoPoint) {
		d.require(d.key != "" && (s.Faults != nil || s.Exact.Number == 0), "%v, but status: %+v", err, s)
		return
	}
	d.require(err == nil, "choose: %v", err)
	d.require(p.Number == s.Exact.Number || s.Faults != nil && notes != nil, "a restore takes point %d, but status: %+v", p.Number, s)
	_, _, err = restore.Choose(d.Context(), b, restore.Request{})
	if d.store.rotten[format.PointKey(p.Number+1)] != "" || err != nil {
		d.require(strings.Contains(fmt.Sprint(err), "--skip-damaged"), "the plan passes an unreadable point: %v", err)
	}
	really := d.restore(b, p)
	d.require(!known || really.lacking == nil || s.Faults != nil, "a restore lacks %v, but status: %+v", really.lacking, s)

	b.Store = store.WithRetries(d.command(12))
	g, refusal := restore.Read(d.Context(), b, p, restore.Request{}, nil)
	if refusal == nil {
		_, refusal = g.Damage(func(string) bool { return true })
	}
	d.require(refusal == nil || really.lacking != nil, "the plan refuses a whole point: %v", refusal)
	d.require(refusal == nil || strings.Contains(refusal.Error(), "--skip-damaged"), "the plan has no way on: %v", refusal)
	warns := refusal != nil || strings.Contains(fmt.Sprint(g.Notes), "are lost")
	d.require(!known || warns || really.lacking == nil, "the plan is silent, but a restore lacks %v", really.lacking)
}

func (d *badDay) warnings() []string {
	b := must(format.Open(d.Context(), &client{badStore: d.store}))
	return must(b.Point(d.Context(), b.Points[len(b.Points)-1].Number)).Warnings
}

// verify must name exactly the topics and points that a restore lacks.
func (d *badDay) verify(really map[int64]outcome, readOnly bool) *Verified {
	c := d.command(30)
	c.readOnly = readOnly
	v, err := Verify(d.Context(), c, VerifyOptions{ReadData: 1})
	d.require(err == nil, "verify: %v", err)
	d.require(d.key != "" || v.Faults == nil, "verify finds faults in a whole backup: %v", v.Faults)
	for number, o := range really {
		var named []string
		for _, f := range v.Faults {
			if o.within(f.From, f.To) {
				named = append(named, f.Topics()...)
			}
		}
		for _, topic := range o.lacking {
			d.require(slices.Contains(named, topic), "point %d lacks %s, but verify: %v", number, topic, v.Faults)
		}
		d.require(named == nil || o.lacking != nil, "point %d is whole, but verify: %v", number, v.Faults)
	}
	return v
}

// follow does what verify advises.
func (d *badDay) follow(v *Verified) {
	for _, advice := range v.Advice() {
		d.tell("advice: %s", advice)
		if strings.HasPrefix(advice, "Thaw") && d.chance(2) {
			d.tell("thawed")
			d.store.thaw()
		}
		if _, topics, found := strings.Cut(advice, "--renew-now "); found {
			if d.stop != nil {
				d.stop()
			}
			d.start(strings.TrimSuffix(topics, "."))
		}
	}
}

// secondWriter is an operator who starts the backup beside its service.
func (d *badDay) secondWriter() {
	d.tell("a second writer")
	d.pass(1)
	time.Sleep(d.options.Every / 7)
	ctx, cancel := context.WithTimeout(d.Context(), 6*d.options.Every)
	defer cancel()
	o := Options{Store: &client{badStore: d.store}, Every: d.options.Every, Once: d.chance(2)}
	err := d.runWriter(ctx, o)
	d.require(o.Once && err == nil || strings.Contains(fmt.Sprint(err), "that one started first"), "the second writer: %v", err)
}

func (d *badDay) play() {
	every, points := 20*time.Minute, 3+d.random.IntN(8)
	d.service = &client{badStore: d.store}
	d.options = Options{Store: d.service, Keep: day, Renew: day, Metrics: new(Metrics)}
	if d.chance(5) { // with renewals and expiry
		every, points = 6*time.Hour, 8+d.random.IntN(10)
		d.options.Thin = []format.Thin{{}, {Every: day, For: 3 * day}}[d.random.IntN(2)]
	}
	d.options.Every, d.options.Prove = every, 4*every
	d.source = &ticking{began: time.Now(), tick: every / 2}
	d.store.unconditional, d.store.undeleting = d.chance(6), d.chance(4)
	d.tell("%d points, one in %v; %+v; unconditional %t, undeleting %t",
		points, every, d.options.Thin, d.store.unconditional, d.store.undeleting)

	passing := d.chance(4)
	d.how = objectHarms[d.random.IntN(len(objectHarms))]
	if passing {
		d.how = []harm{loses, flips, cuts, fails}[d.random.IntN(4)]
		d.service.spoilAnswer([]int{20, 40 * points}[d.random.IntN(2)], d.how, d.random.IntN(1<<30))
	}
	d.start()
	d.pass(points)
	time.Sleep(time.Duration(d.random.Int64N(int64(every))))
	synctest.Wait()
	if d.chance(3) {
		d.tell("stopped")
		d.stop()
	}

	resume := d.service.pause()
	defer resume()
	if !passing {
		keys := d.store.keys()
		some := keys[d.random.IntN(len(keys))]
		if d.chance(2) { // the last object of some folder, since new points build on those
			folder := []string{format.IdentityKey, format.PointsFolder, format.PacksFolder, format.SettingsFolder}[d.random.IntN(4)]
			keys = slices.DeleteFunc(keys, func(key string) bool { return !strings.HasPrefix(key, folder) })
			some = keys[len(keys)-1]
		}
		d.key = some
		d.store.spoil(d.Context(), d.key, d.how, d.random.IntN(1<<30))
	}
	d.tell("the store %s %q", d.how, d.key)
	// A listing shows no changed byte, and does not say how long a point should be.
	hidden := d.how == flips || readErrors[d.how] != nil || d.how == cuts && strings.HasPrefix(d.key, format.PointsFolder)
	d.judgeStatusAndPlan(!hidden)
	before := d.outcomes(func(int64) bool { return true })
	var verified *Verified
	if d.chance(2) { // otherwise the backup has to find the damage itself
		readOnly := d.chance(4)
		d.tell("verify, read-only %t", readOnly)
		verified = d.verify(before, readOnly)
		d.judgeStatusAndPlan(!hidden || !readOnly)
	}
	resume()
	if verified != nil {
		d.follow(verified)
	}
	if d.stop == nil {
		d.start()
	}
	if passing && d.chance(2) {
		d.secondWriter()
	}
	d.pass(6 + int(time.Hour/every)) // a proof is due, the upkeep notices that, and two points follow
	d.judgeRecovery(before)
	d.stop()
	if readErrors[d.how] != nil {
		d.judgeReturn()
	}
}

// judgeReturn ends the errors of an unreadable object. The repair has only added objects, so every kept point is whole again.
func (d *badDay) judgeReturn() {
	mayExpire := d.key != format.IdentityKey && time.Since(d.source.began) > day
	d.require(d.store.rotten[d.key] != "" || mayExpire, "the unreadable object was deleted")
	clear(d.store.rotten)
	v := must(Verify(d.Context(), &client{badStore: d.store}, VerifyOptions{ReadData: 1}))
	d.require(v.Faults == nil, "the object is back, but verify: %v", v.Faults)
}

// judgeRecovery demands a whole new point, true metrics, and that no earlier point has become worse.
func (d *badDay) judgeRecovery(before map[int64]outcome) {
	time.Sleep(time.Minute)
	synctest.Wait()
	defer d.service.pause()()
	s, m := must(ReadStatus(d.Context(), &client{badStore: d.store})), d.options.Metrics
	d.require(s.Faults == nil && time.Since(s.Exact.Time) <= 2*d.options.Every, "the backup has not recovered: %+v", s)
	d.require(m.faults.Load() == 0 && m.lastMs[format.Exact].Load() == s.Exact.Time.UnixMilli(), "the metrics differ from %+v", s)
	d.require(!s.Proved.IsZero(), "no point was proved")
	d.require(d.key != "" || m.repairs.Load() == 0, "a wrong answer has caused a repair")
	after := d.outcomes(func(number int64) bool { return number == s.Exact.Number || before[number].time != time.Time{} })
	d.require(after[s.Exact.Number].lacking == nil, "the newest point lacks %v", after[s.Exact.Number].lacking)
	for _, number := range slices.Sorted(maps.Keys(before)) {
		o, readable := after[number]
		d.require(readable || time.Since(before[number].time) > day, "point %d is gone", number)
		d.require(len(o.lacking) <= len(before[number].lacking), "point %d lacked %v, and lacks %v",
			number, before[number].lacking, o.lacking)
	}
}

func playBadDay(t *testing.T, seed uint64, inner store.Store) {
	synctest.Test(t, func(t *testing.T) {
		d := &badDay{T: t, random: rand.New(rand.NewPCG(seed, 67)), store: newBadStore(inner)}
		d.tell("SEED=%d", seed)
		d.play()
	})
}

// A failure prints the SEED that plays its day first.
func TestABadStore(t *testing.T) {
	testrun.NeedsWhole(t)
	first := testrun.Seed(t)
	for n := range uint64(seeds(60, 2000)) {
		playBadDay(t, first+n, newMemory())
	}
}

// With this seed the service collides with a second writer, and the store once answers that the other's point does not exist.
func TestTheServiceOutlastsAWrongAnswerAboutARival(t *testing.T) {
	playBadDay(t, 4123749866, newMemory())
}

func TestABadStoreThatLacksAFeatureOfS3(t *testing.T) {
	testrun.NeedsWhole(t)
	first := testrun.Seed(t)
	for feature := range lacks {
		t.Run(feature, func(t *testing.T) {
			for n := range uint64(seeds(1, 20)) {
				playBadDay(t, first+n, openOutside(t, lackingBucket(t, feature)))
			}
		})
	}
}

// BACKUP_BUCKET is s3://BUCKET?PARAMETERS. conformance/backupstore gives it a bucket of SeaweedFS.
func TestABadStoreOnARealOne(t *testing.T) {
	bucket, parameters, _ := strings.Cut(testrun.NeedsVariable(t, "BACKUP_BUCKET"), "?")
	first := testrun.Seed(t)
	for n := range uint64(seeds(2, 40)) {
		playBadDay(t, first+n, openOutside(t, bucket+"/"+strconv.FormatUint(first+n, 10)+"?"+parameters))
	}
}
