package backup

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// badObjects is a stopped backup with several harmed objects, which an operator mends one by one.
type badObjects struct {
	*badDay
	last   int64 // the newest point
	harmed map[string]harmedObject
	unseen map[string]bool // the harmed objects that no reader of all bytes has reached
}

type harmedObject struct {
	how     harm
	content []byte
}

func withBadObjects(t *testing.T, seed uint64, points int, test func(*badObjects)) {
	synctest.Test(t, func(t *testing.T) {
		d := &badDay{T: t, random: rand.New(rand.NewPCG(seed, 67)), store: newBadStore(newMemory()), key: "several"}
		d.service, d.source = &client{badStore: d.store}, &ticking{began: time.Now(), tick: time.Minute}
		d.options = Options{Store: d.service, Keep: day, Renew: day, Every: 2 * time.Minute, Metrics: new(Metrics)}
		d.start()
		d.pass(points)
		d.stop()
		test(&badObjects{d, must(takeInventory(d.Context(), d.service)).newest.Number, map[string]harmedObject{}, map[string]bool{}})
	})
}

func (d *badObjects) spoil(key string, how harm) {
	d.tell("the store %s %.27s", how, key)
	d.harmed[key], d.unseen[key] = harmedObject{how, must(d.service.Get(d.Context(), store.Ref{Key: key}, 0, 1<<20))}, true
	d.store.spoil(d.Context(), key, how, d.random.IntN(1<<30))
}

func (d *badObjects) mend(key string) {
	d.tell("%.27s is mended", key)
	if o := d.harmed[key]; o.how == archives {
		d.store.archived[key] = false
	} else {
		succeeds(d, d.service.Delete(d.Context(), store.Ref{Key: key}))
		must(d.service.Put(d.Context(), key, o.content))
	}
	delete(d.harmed, key)
	delete(d.unseen, key)
}

// reachable reports whether a reader learns of an object: a whole point names it, or it is a point and has left a trace.
func (d *badObjects) reachable(key string) bool {
	point := format.PointKey(format.NumberOf(key))
	if key == point {
		return d.harmed[key].how != loses || d.harmed[format.PointKey(d.last)].how != loses
	}
	return d.harmed[point].how == ""
}

func (d *badObjects) sawAll() {
	maps.DeleteFunc(d.unseen, func(key string, _ bool) bool { return d.reachable(key) })
}

func (d *badObjects) prove() {
	inv := must(takeInventory(d.Context(), d.service))
	if x, err := inv.readRecords(d.Context(), inv.newest); err == nil && inv.newest.Number == d.last {
		d.tell("a proof")
		succeeds(d, inv.recordProof(d.Context(), inv.newest, x.Losses))
		d.sawAll()
	}
}

func (d *badObjects) verifyAll() {
	d.tell("verify of all bytes")
	v := d.verify(d.outcomes(func(int64) bool { return true }), false)
	for key := range d.harmed {
		names := func(f Fault) bool {
			var first, last int64
			_, _ = fmt.Sscanf(f.Problem, "bad lacks the points %d to %d", &first, &last)
			return strings.Contains(f.Problem, key) || format.PointKey(first) <= key && key <= format.PointKey(last)
		}
		d.require(!d.reachable(key) || slices.ContainsFunc(v.Faults, names), "verify does not name %s: %v", key, v.Faults)
	}
	d.sawAll()
}

func (d *badObjects) verifyListings() {
	d.tell("verify")
	must(Verify(d.Context(), d.service, VerifyOptions{}))
}

func (d *badObjects) judge() { d.judgeStatusAndPlan(len(d.unseen) == 0) }

func (d *badObjects) play() {
	keys, first := d.store.keys(), 1+d.random.Int64N(d.last-1)
	if !d.chance(3) { // neighbours
		keys = slices.DeleteFunc(keys, func(key string) bool { return format.NumberOf(key) < first || format.NumberOf(key) > first+2 })
	}
	d.random.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	keys = keys[:min(len(keys), 2+d.random.IntN(4))]
	for _, key := range keys {
		d.spoil(key, objectHarms[d.random.IntN(len(objectHarms))])
	}
	readers := []func(){d.prove, d.verifyAll, d.verifyListings, func() {}}
	readers[d.random.IntN(2)]()
	for _, key := range keys {
		d.judge()
		d.mend(key)
		d.judge()
		readers[d.random.IntN(len(readers))]()
	}
	d.verifyListings()
	faults := must(ReadStatus(d.Context(), d.service)).Faults
	d.require(faults == nil, "all is mended, but status: %v", faults)
	d.judge()
}

func TestSeveralBadObjectsThatAreMendedOneByOne(t *testing.T) {
	testrun.NeedsWhole(t)
	for seed := range uint64(seeds(150, 1000)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { withBadObjects(t, seed, 6, (*badObjects).play) })
	}
}

func TestTheStatusShowsTheObjectThatAThawHasLeftOut(t *testing.T) {
	for _, folder := range []string{format.PacksFolder, format.PointsFolder} {
		withBadObjects(t, 1, 24, func(d *badObjects) {
			all := must(d.service.List(d.Context(), folder))
			for i, o := range all {
				if d.spoil(o.Key, archives); i != 1 {
					d.mend(o.Key)
				}
			}
			d.history = []string{"a thaw of all but " + all[1].Key}
			d.verifyAll()
			d.judge()
			d.mend(all[1].Key)
			d.verifyListings()
			same(d, must(ReadStatus(d.Context(), d.service)).Faults, nil)
		})
	}
}

func TestALostPointHidesNoDamageOfAnEarlierOne(t *testing.T) {
	for name, read := range map[string]func(*badObjects){"proof": (*badObjects).prove, "verify": (*badObjects).verifyAll} {
		for _, how := range objectHarms {
			t.Run(name+" "+string(how), func(t *testing.T) {
				withBadObjects(t, 1, 6, func(d *badObjects) {
					d.spoil(format.PointKey(3), rots)
					d.spoil(format.PointKey(4), how)
					read(d)
					d.mend(format.PointKey(4))
					d.judge()
					d.verifyListings()
					d.judge()
				})
			})
		}
	}
}

func TestRecordsAreRestoredWhileTheIdentityAndAllSettingsAreUnreadable(t *testing.T) {
	withBadObjects(t, 1, 3, func(d *badObjects) {
		d.spoil(format.IdentityKey, rots)
		d.spoil(format.PointKey(2), denies)
		for _, o := range must(d.service.List(d.Context(), format.SettingsFolder)) {
			d.spoil(o.Key, rots)
		}
		d.verifyAll()
		d.judge()
	})
}
