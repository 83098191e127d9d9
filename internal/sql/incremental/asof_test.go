package incremental_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/sql/incremental"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

const fraud = "select p.id, r.max from p with (lateness = '10 seconds') left join table(r) for system_time as of rowtime r on r.uid = p.uid"

var appended = incremental.Output{Append: true}

func atSecond(n int) time.Time { return epoch.Add(time.Duration(n) * time.Second) }

// shop has the payments p and the profiles r.
type shop struct{ *world }

func newShop(t *testing.T) shop {
	s := shop{newWorld(t)}
	s.topic("p", 1)
	s.topic("r", 1)
	return s
}

// pay adds a payment, whose id is its second.
func (s shop) pay(second, uid int) {
	s.add("p", 0, atSecond(second), "", fmt.Sprintf(`{"id":%d,"uid":%d}`, second, uid))
}

// limit changes a profile. The limit 0 deletes it.
func (s shop) limit(second, uid, limit int) {
	value := fmt.Sprintf(`{"uid":%d,"max":%d}`, uid, limit)
	if limit == 0 {
		value = ""
	}
	s.add("r", 0, atSecond(second), fmt.Sprint(uid), value)
}

func (v *view) expectSkipped(count int, reason string) {
	v.Helper()
	if len(v.skipped) != count || !strings.Contains(v.skipped[count-1].Error(), reason) {
		v.fatalf("the bad records are %v, want %d and %q", v.skipped, count, reason)
	}
}

// Both events and versions are out of order, keys lie in two partitions, and several rows share a key of the join.
func TestAsOfJoinEqualsTheRerunOrReportsALateVersion(t *testing.T) {
	random := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	for _, hasLateVersions := range []bool{false, true} {
		w := newWorld(t)
		w.topic("p", 2)
		w.topic("r", 2)
		w.add("r", 0, epoch, "0", `{"uid":0,"max":1}`)
		for second := 30; second < 330; second++ {
			if random.IntN(3) > 0 {
				at := second - random.IntN(4)*random.IntN(8)
				w.add("p", random.IntN(2), atSecond(at), "", fmt.Sprintf(`{"id":%d,"uid":%d}`, second, random.IntN(5)))
				continue
			}
			at, value := second+random.IntN(6), fmt.Sprintf(`{"uid":%d,"max":%d}`, random.IntN(4), random.IntN(5))
			if hasLateVersions && second > 200 {
				at -= 12
			}
			w.add("r", random.IntN(2), atSecond(at), fmt.Sprint(random.IntN(6)), []string{value, value, value, "", `{"uid":null,"max":1}`}[random.IntN(5)])
		}
		const join = " join table(r) for system_time as of p.rowtime r on r.uid = p.uid"
		for _, statement := range []string{
			fraud,
			"select p.id, r.max from p" + join + " and r.max > 1 where p.id % 4 >= r.max",
			"select p.id, 12 / r.max as share from p with (lateness = '5 seconds')" + join,
			"select date_bin('20 seconds', p.rowtime), count(*), sum(r.max) from p with (lateness = '5 seconds') left" + join + " group by 1",
			"select p.id, r.max, q.max from p with (lateness = '0 seconds')" + join +
				" join table(r) for system_time as of p.rowtime - interval '5 seconds' q on q.uid = r.max",
		} {
			followVersions(w, random, statement, hasLateVersions)
		}
	}
}

func followVersions(w *world, random *rand.Rand, statement string, hasLateVersions bool) {
	v := w.follow(statement, incremental.Output{Append: !strings.Contains(statement, "group by")})
	v.now = atSecond(1000)
	for v.next < len(w.history) {
		v.push(min(len(w.history), v.next+1+random.IntN(25)))
		if v.LateVersions() != nil {
			v.step()
		} else if !v.stepAndCompare() {
			v.fatalf("the step is blocked")
		}
		if random.IntN(3) == 0 {
			v.restart()
		}
	}
	if len(v.rows) == 0 || (v.LateVersions() != nil) != hasLateVersions {
		v.fatalf("there are %d rows, and the late versions are %q", len(v.rows), v.LateVersions())
	}
}

func TestAsOfJoinFreesVersionsBehindTheWatermark(t *testing.T) {
	s := newShop(t)
	add := func(from, to int) {
		for second := from; second < to; second++ {
			s.limit(second, second%3, 1+second%7)
			s.limit(second, 1000+second, 1)
			s.limit(second, 1000+second-1, 0)
			s.pay(second, second%3)
		}
	}
	add(0, 210)
	v := s.follow(fraud, appended)
	v.now = atSecond(10_000)
	v.pushAll()
	v.stepAndCompare()
	memory, entries := v.OperatorMemory(), len(v.state)
	add(210, 2100)
	v.pushAll()
	if v.stepAndCompare(); v.OperatorMemory() > memory || len(v.state) > entries {
		t.Errorf("ten times the history takes %d bytes and %d entries, after %d and %d", v.OperatorMemory(), len(v.state), memory, entries)
	}
	v.restart()
	watermark := int(v.Watermark().Sub(epoch).Seconds())
	s.pay(watermark, 0)
	s.pay(watermark-1, 0)
	v.pushAll()
	v.expectSkipped(1, "its window has closed")
	if v.stepAndCompare(); v.skipped[0].Offset != 2101 || !v.skipped[0].Late {
		t.Errorf("the late record is %+v", v.skipped[0])
	}
}

func TestAsOfJoinOutlivesCompaction(t *testing.T) {
	s := newShop(t)
	s.limit(0, 1, 10)
	s.limit(0, 2, 20)
	s.limit(0, 3, 30)
	s.pay(1, 1)
	v := s.follow(fraud, appended)
	v.expect("1 10")
	// While the view is stopped, compaction removes the versions that it has read, but none that it lacks.
	s.limit(3, 1, 11)
	s.pay(2, 1)
	s.pay(4, 1)
	s.write()
	compact := func(offsets ...int64) {
		s.history = slices.DeleteFunc(s.history, func(e event) bool { return e.topic == "r" && slices.Contains(offsets, e.Offset) })
		s.written = len(s.history)
	}
	compact(0)
	v.next--
	v.restart()
	v.expect("1 10; 2 10; 4 11")

	// Now it also removes a tombstone that the view has not read.
	s.limit(5, 2, 0)
	s.limit(7, 3, 31)
	s.write()
	compact(1, 2, 4)
	v.next = len(s.history)
	v.restart()
	v.HistoryFrom(1, atSecond(8))
	s.pay(6, 2)
	s.pay(9, 2)
	s.pay(10, 3)
	v.expect("1 10; 10 31; 2 10; 4 11; 9 null")
	v.restart()
	s.pay(7, 3)
	v.pushAll()
	v.expectSkipped(2, "the history of table(r) begins at 2026-03-01T00:00:08Z (compaction")
}

func TestAsOfJoinReportsALateVersionAndAppliesItToLaterEvents(t *testing.T) {
	s := newShop(t)
	s.limit(0, 1, 10)
	s.pay(5, 1)
	v := s.follow(fraud, appended)
	v.expect("5 10")
	v.restart()
	s.limit(5, 1, 11)
	s.pay(6, 1)
	v.pushAll()
	v.step()
	v.restart()
	if late := v.LateVersions(); listed(v.rows) != "5 10; 6 11" || len(late) != 1 || !strings.Contains(late[0], "(1), last at offset 1 of partition 0") {
		t.Errorf("the rows are %s, and the late versions %q", listed(v.rows), late)
	}
}

func TestAsOfJoinFollowsChangeEvents(t *testing.T) {
	s := newShop(t)
	s.topic("db.public.r", 1)
	change := func(second int, note string) {
		s.add("db.public.r", 0, atSecond(second), "1", fmt.Sprintf(`{"op":"u","after":{"uid":1,"note":%q}}`, note))
	}
	change(10, "long")
	change(20, unavailable.Default)
	s.add("db.public.r", 0, atSecond(30), "", `{"op":"t","source":{"connector":"postgresql","schema":"public","table":"r"}}`)
	change(40, "new")
	for second := 5; second < 50; second += 10 {
		s.pay(second, 1)
	}
	v := s.follow("select p.id, r.note from p left join captured(db.public.r) for system_time as of p.rowtime r on r.uid = p.uid", appended)
	v.push(4)
	v.step()
	v.restart()
	v.expect("15 long; 25 long; 35 null; 45 new")
	v.expectSkipped(1, "it is too early for the as-of join")

	// An event meets a row that lacks its value. When a record has corrected the row, that pair must not be written.
	s.add("db.public.r", 0, atSecond(50), "2", fmt.Sprintf(`{"op":"u","after":{"uid":2,"note":%q}}`, unavailable.Default))
	s.pay(55, 2)
	if v.pushAll(); v.step() == nil {
		t.Fatal("a row without its value does not block")
	}
	s.add("db.public.r", 0, atSecond(60), "2", `{"op":"r","after":{"uid":2,"note":"fetched"}}`)
	v.pushAll()
	if _, err := v.Step(v.now, nil); !errors.Is(err, incremental.ErrRestart) {
		t.Errorf("the step after the correction gives %v", err)
	}
}

func TestAsOfJoinForgetsThePastOfAKey(t *testing.T) {
	s := newShop(t)
	s.limit(0, 4711, 10)
	s.limit(1, 4711, 0)
	s.limit(0, 2, 20)
	s.pay(2, 2)
	v := s.follow(fraud, appended)
	v.expect("2 20")
	removed := v.Forget([]string{"4711"})
	v.step()
	v.restart()
	if removed != 1 || len(v.state) != 2 {
		t.Errorf("%d rows are removed, and the state is %q", removed, v.state)
	}
}

func TestAsOfJoinRefusesKeysOfDifferentTypes(t *testing.T) {
	s := newShop(t)
	s.add("r", 0, epoch, "1", `{"uid":true,"max":1}`)
	s.add("r", 0, epoch, "2", `{"uid":[1],"max":1}`)
	s.pay(1, 1)
	v := s.follow(fraud, appended)
	v.push(2)
	if _, err := v.Push(0, []scan.Record{s.history[2].Record}); err == nil || !strings.Contains(err.Error(), "the keys of the join") {
		t.Errorf("got %v", err)
	}
}

func TestWhichAsOfJoinsKeepTheirState(t *testing.T) {
	s := newShop(t)
	s.limit(0, 1, 10)
	s.pay(1, 1)
	classOf := func(statement string) incremental.Class {
		class, err := incremental.Classify(s.prepare(statement).Plan(), incremental.Output{})
		if err != nil {
			t.Fatalf("%s: %v", statement, err)
		}
		return class
	}
	before := classOf(fraud).Operators
	if after := classOf(fraud + " where r.max > 7").Operators; !slices.Equal(before, after) {
		t.Errorf("a condition changes %q to %q", before, after)
	}
	if after := classOf(fraud + " where r.key > '7'").Operators; slices.Equal(before, after) {
		t.Errorf("the versions of %q lack a column", after)
	}
	for statement, reason := range map[string]string{
		"select 1 from table(r) p join table(r) for system_time as of p.rowtime r on r.uid = p.uid":        "rows that can change",
		"select 1 from p join table(r) for system_time as of p.rowtime r on r.uid > p.uid":                 "without an equality",
		"select 1 from p join table(r) for system_time as of now() - interval '1 hour' r on r.uid = p.uid": "now()",
	} {
		if class := classOf(statement); class.Kind != incremental.Rerun || !strings.Contains(class.Reason, reason) {
			t.Errorf("%s: %s", statement, class.Reason)
		}
	}
}
