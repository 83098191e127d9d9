package incremental_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/sql/incremental"
)

const perMinute = "select extract(minute from m) as minute, m, n from " +
	"(select date_trunc('minute', rowtime) as m, count(*) as n from s with (lateness = '10 seconds') group by 1) a"

// tick adds records to a partition of the topic s, at some seconds after the epoch.
func (w *world) tick(partition int, seconds ...int) {
	for _, s := range seconds {
		w.add("s", partition, epoch.Add(time.Duration(s)*time.Second), "", fmt.Sprintf(`{"k":%d}`, s))
	}
}

func minutes(counts ...int) string {
	var rows []string
	for minute, n := range counts {
		if n > 0 {
			rows = append(rows, fmt.Sprintf("%d 2026-03-01T00:%02[1]d:00Z %d", minute, n))
		}
	}
	return strings.Join(rows, "; ")
}

func (v *view) expectLate(count int) {
	v.Helper()
	for _, bad := range v.skipped {
		if bad.Late {
			count--
		}
	}
	if count != 0 {
		v.fatalf("the skipped records are %v", v.skipped)
	}
}

func (v *view) expectWatermark(seconds int) {
	v.Helper()
	if want := epoch.Add(time.Duration(seconds) * time.Second); !v.Watermark().Equal(want) {
		v.fatalf("the watermark is %v, want %v", v.Watermark(), want)
	}
}

func TestAClosedTotalSurvivesARestartAndALateRecord(t *testing.T) {
	w := newWorld(t)
	w.topic("s", 1)
	w.tick(0, 1, 2, 70, 70, 70)
	v := w.follow(perMinute, incremental.Output{Key: []string{"m"}})
	v.now = epoch.Add(time.Hour)
	v.expect(minutes(2, 3))
	if open := v.restart(); listed(open) != minutes(0, 3) || !v.ClosedBefore().Equal(epoch.Add(time.Minute)) {
		t.Fatalf("the open rows are %s, and those before %v are closed", listed(open), v.ClosedBefore())
	}
	w.tick(0, 59, 60)
	v.expect(minutes(2, 4))
	v.expectLate(1)

	// A longer lateness moves neither the watermark nor the closed windows back.
	v.statement = strings.Replace(perMinute, "10 seconds", "1 hour", 1)
	v.query = w.prepare(v.statement)
	v.restart()
	w.tick(0, 3, 61, 62)
	v.expect(minutes(2, 6))
	v.expectLate(2)
}

func TestAWindowClosesExactlyWhenTheWatermarkReachesItsEnd(t *testing.T) {
	w := newWorld(t)
	w.topic("s", 1)
	w.tick(0, 69, 69, 69)
	v := w.follow(perMinute, incremental.Output{})
	v.now = epoch.Add(time.Hour)
	v.expect(minutes(0, 3))
	v.expectWatermark(59)
	w.tick(0, 0, 70, 70, 70, 70, 70) // a record before the watermark counts while its window is open
	v.expect(minutes(1, 8))
	v.expectWatermark(60)
	w.tick(0, 59, 60)
	v.expect(minutes(1, 9))
	v.expectLate(1)
}

func TestTheWatermarkFollowsTheSlowestPartitionAndTheClock(t *testing.T) {
	w := newWorld(t)
	w.topic("s", 2)
	w.tick(0, 300, 301, 302)
	v := w.follow(perMinute, incremental.Output{})
	v.now = epoch.Add(200 * time.Second)
	w.tick(1, 9999) // one wrong time
	if v.pushAll(); v.step() != nil || !v.Watermark().IsZero() {
		t.Fatal(v.Watermark())
	}
	w.tick(1, 20, 21)
	v.pushAll()
	v.step()
	v.expectWatermark(11)
	if got := v.Progress(0, 0); !got.Equal(epoch.Add(301 * time.Second)) {
		t.Error(got)
	}

	// A partition with unread records holds the watermark however long it is quiet.
	v.now = v.now.Add(time.Minute)
	w.tick(0, 303)
	v.pushAll()
	if _, err := v.Step(v.now, []incremental.Partition{{Number: 0}, {Number: 1}}); err != nil {
		t.Fatal(err)
	}
	v.expectWatermark(11)
	v.now = v.now.Add(time.Minute)
	w.tick(0, 9999, 9999, 9999, 9999, 9999)
	v.pushAll()
	if _, err := v.Step(v.now, v.partitions()); err != nil {
		t.Fatal(err)
	}
	v.expectWatermark(310) // the clock minus the lateness
}

func TestSessionsAreBridgedAndCloseAfterTheirGap(t *testing.T) {
	w := newWorld(t)
	w.topic("s", 1)
	w.tick(0, 0, 20, 41)
	v := w.follow("select extract(epoch from began - '2026-03-01'::timestamptz)::int, count(distinct k), array_agg(k order by k) from (select k, "+
		"session_start(interval '10 seconds') over (order by rowtime) as began from s with (lateness = '20 seconds')) c group by began", incremental.Output{})
	v.now = epoch.Add(time.Hour)
	v.expect("0 1 [0]; 20 1 [20]; 41 1 [41]")
	v.restart()
	w.tick(0, 10, 10, 60, 60, 60, 60, 60)
	v.expect("0 3 [0,10,10,20]; 41 1 [41]; 60 1 [60,60,60,60,60]")
	v.expectWatermark(40)
	v.restart()
	w.tick(0, 39, 40, 50) // the first could continue a closed session
	v.expect("0 3 [0,10,10,20]; 40 4 [40,41,50,60,60,60,60,60]")
	v.expectLate(1)
}

func TestTenTimesTheHistoryNeedsNoMoreMemory(t *testing.T) {
	w := newWorld(t)
	w.topic("s", 1)
	for i := range 3000 {
		w.add("s", 0, epoch.Add(time.Duration(i)*time.Second), "", fmt.Sprintf(`{"k":%d,"v":%d}`, i/7, i%5))
	}
	const s, window = " from s with (lateness = '20 seconds')", "date_bin(interval '10 seconds', rowtime)"
	const counts = "(select " + window + " as w, k, count(distinct v) as n" + s + " group by 1, 2)"
	for _, statement := range []string{
		"select distinct on (k, rowtime) k, v" + s,
		"select k, began, count(*) from (select k, session_start('2 seconds') over (partition by k order by rowtime) as began" + s + ") c group by 1, 2",
		"select k from (select k, rank() over (partition by " + window + " order by v) as n" + s + ") a where n = 1",
		"select a.w, a.k from " + counts + " a join (select w, max(n) as n from " + counts + " c group by w) b on a.w = b.w and a.n = b.n",
	} {
		v := w.follow(statement, incremental.Output{})
		v.now = epoch.Add(time.Hour)
		var memory []int64
		var entries []int
		for v.next < len(w.history) {
			v.push(v.next + 300)
			v.step()
			memory, entries = append(memory, v.OperatorMemory()), append(entries, len(v.state))
		}
		if v.stepAndCompare(); memory[9] > memory[0]*6/5 || entries[9] > entries[0]*6/5 || len(v.skipped) > 0 {
			t.Errorf("%s\nkeeps %v bytes and %v entries, and has skipped %v", statement, memory, entries, v.skipped)
		}
	}
}

func TestFreezingKeepsEveryWindowThatAnEarlierRecordBelongsTo(t *testing.T) {
	w := newWorld(t)
	w.topic("s", 1)
	w.tick(0, 30, 100, 130, 190)
	const hopping = "select extract(minute from w), count(*) from s, generate_series(date_trunc('minute', rowtime) - interval '1 minute', " +
		"date_trunc('minute', rowtime), interval '1 minute') as w group by w"
	v := w.follow(hopping, incremental.Output{})
	var times []int64
	v.options.Observe = func(_ int, _ int32, _, ms int64) { times = append(times, (ms-epoch.UnixMilli())/1000) }
	v.start()
	if err := v.Freeze(epoch.Add(90 * time.Second)); err != nil {
		t.Fatal(err)
	}
	v.Replay(true)
	v.pushAll()
	if v.step(); listed(v.rows) != "2 2; 3 1" || fmt.Sprint(times) != "[30 100 130 190]" {
		t.Fatal(listed(v.rows), times)
	}
	v.restart()
	w.tick(0, 170, 180) // one window of the first is frozen, so the other must not count it
	v.pushAll()
	if v.step(); listed(v.rows) != "2 3; 3 2" {
		t.Fatal(listed(v.rows))
	}
	v.expectLate(1)

	if err := w.follow("select k, count(*) from s group by k", incremental.Output{}).Freeze(epoch); err == nil {
		t.Error("groups without a window were frozen")
	}
}
