package view_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/producer"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/sql/query"
)

// clicks writes random records to the topic clicks, and to the topic every, from which nothing is deleted.
type clicks struct {
	*stage
	random *rand.Rand
	count  int
}

func newClicks(t *testing.T, partitions int32) *clicks {
	s := newStage(t, nil)
	s.cluster.CreateTopic("clicks", partitions)
	s.cluster.CreateTopic("every", partitions)
	c := &clicks{stage: s, random: rand.New(rand.NewPCG(uint64(testrun.Seed(t)), 0))}
	c.feed()
	return c
}

func (c *clicks) feed() {
	var records []*kgo.Record
	now := time.Now()
	for range 1 + c.random.IntN(30) {
		c.count++
		uid := c.random.IntN(25)
		value := fmt.Appendf(nil, `{"id":%d,"uid":%d,"page":%d,"n":%d}`, c.count, uid, c.random.IntN(60), c.random.IntN(9))
		for _, topic := range []string{"clicks", "every"} {
			records = append(records, &kgo.Record{Topic: topic, Key: []byte("u" + strconv.Itoa(uid)), Value: value, Timestamp: now})
		}
	}
	c.produce(records...)
}

// survive crashes a view at random writes, and deletes the input that it has committed.
func (c *clicks) survive(spec view.Spec) {
	c.put(spec)
	c.awaitCurrent(spec)
	for range testrun.Size(2, 5) {
		c.crashAfter(spec, 1+c.random.IntN(12), c.feed)
		if c.random.IntN(2) == 0 {
			c.trimRead(spec, "clicks")
		}
	}
	c.replaceWorker()
	c.put(spec)
	c.feed()
}

// awaitRerun waits until some rows equal those of the view's query over all records.
func (c *clicks) awaitRerun(spec view.Spec, rows, order string) {
	c.Helper()
	c.awaitRows(rows+" order by "+order, c.answer("select * from ("+strings.ReplaceAll(spec.Query, "(clicks)", "(every)")+") q order by "+order))
}

func TestAfterAnyCrashesEachInputIsAppendedOnce(t *testing.T) {
	for name, statement := range map[string]string{
		"filter":        "select id, page from stream(clicks) where n > 1",
		"deduplication": "select distinct on (page, uid) 100 * page + uid as id, page from stream(clicks)",
	} {
		t.Run(name, func(t *testing.T) {
			c := newClicks(t, 3)
			spec := c.spec("v", statement, "id bigint", "page bigint")
			spec.Append, spec.Key = true, nil
			c.survive(spec)
			c.awaitRerun(spec, "select id, page from stream(v)", "1")
			if name == "filter" {
				c.expect("select count(*) from stream(v) v join stream(every) e on e.id = v.id "+
					"where e.rowpartition <> v.rowpartition or e.rowtime <> v.rowtime", "[[0]]")
			}
		})
	}
}

func TestAStoredViewEqualsARerunOverAnUntrimmedCopy(t *testing.T) {
	for name, statement := range map[string]string{
		"groups": "select page, sum(n) as total from stream(clicks) group by 1",
		"top":    "select page, sum(n) as total from stream(clicks) group by 1 order by 2 desc limit 12",
		"table": "select u.name as page, sum(c.total) as total from (select uid, sum(n) as total from stream(clicks) group by 1) c " +
			"join table(users) u on u.uid = c.uid group by 1",
	} {
		t.Run(name, func(t *testing.T) {
			c := newClicks(t, 2)
			c.cluster.CreateTopic("users", 1, "cleanup.policy", "compact")
			rename := func() {
				var records []*kgo.Record
				for uid := range 25 {
					records = append(records, &kgo.Record{Topic: "users", Key: []byte(strconv.Itoa(uid)),
						Value: fmt.Appendf(nil, `{"uid":%d,"name":%d}`, uid, c.random.IntN(40))})
				}
				c.produce(records...)
			}
			rename()
			spec := c.stored("v", statement, "page bigint", "total bigint")
			c.survive(spec)
			rename()
			c.awaitRerun(spec, "select page, total from table(v)", "1")

			// A consumer with read_uncommitted also gets the aborted records.
			last := func(isolation scan.Isolation) map[string]string {
				rows := make(map[string]string)
				for _, r := range c.records("v", isolation) {
					if rows[string(r.Key)] = string(r.Value); r.Value == nil {
						delete(rows, string(r.Key))
					}
				}
				return rows
			}
			if committed, all := last(scan.Committed), last(scan.Uncommitted); !maps.Equal(committed, all) {
				t.Errorf("read_uncommitted gives %d rows that differ from the %d committed ones", len(all), len(committed))
			}
		})
	}
}

// The next owner may never change these keys again: here the query no longer has them.
func TestTheStartRewritesAbortedKeys(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("payments", 1)
	s.send("payments", payment(1, 5))
	spec := s.spend(view.PlanStored)
	s.put(spec)
	s.awaitCurrent(spec)
	s.stop("spend")
	row := s.records("spend", scan.Committed)[0]
	former := s.cluster.Client(kgo.TransactionalID(spec.TransactionalID(0)))
	must(0, former.BeginTransaction())
	headers := []kgo.RecordHeader{row.Headers[0], {Key: "millrace.view.step", Value: []byte("0/99")}}
	must(0, former.ProduceSync(t.Context(), &kgo.Record{Topic: "spend", Key: row.Key, Value: []byte("wrong"), Headers: headers},
		&kgo.Record{Topic: "spend", Key: []byte("other"), Value: []byte("wrong"), Headers: headers}).FirstErr())

	s.resume("spend")
	s.await(`other="" `+fmt.Sprintf("%s=%q ", row.Key, row.Value), func() (text string) {
		for _, r := range s.records("spend", scan.Uncommitted)[3:] {
			text += fmt.Sprintf("%s=%q ", r.Key, r.Value)
		}
		return text
	})
	if err := former.EndTransaction(t.Context(), kgo.TryCommit); err == nil {
		t.Error("the former owner has committed")
	}
	s.send("payments", payment(1, 1))
	s.awaitRows(spendRows, "[[1 6]]")
}

// click is a record of a day in January 2026.
func click(day int) string { return fmt.Sprintf(`{"at":"2026-01-%02dT12:00:00Z"}`, day) }

const (
	dailyQuery = "select date_trunc('day', at) as day, count(*) as n from stream(clicks) group by 1"
	dailyRows  = "select substr(day::text, 9, 2), n from table(daily) order by 1"
)

func TestAClosedWindowKeepsItsRowOverARestart(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("clicks", 1)
	s.send("clicks", click(1), click(1))
	spec := s.stored("daily", strings.Replace(dailyQuery, " group", " with (event_time = 'at', lateness = '1 hour') group", 1), "day timestamptz", "n bigint")
	s.put(spec)
	s.awaitCurrent(spec)
	s.repeat("clicks", click(3), 100)
	s.awaitStatus(spec, "a watermark", func(status view.Status) bool { return status.Refresh.Watermark.Day() == 3 })

	s.replaceWorker()
	spec.Columns[1].Type = "integer" // the start then compares the open rows with the topic
	s.put(spec)
	s.awaitCurrent(spec)
	s.send("clicks", click(1), click(3))
	s.awaitBlocked(spec, "offset 102 of partition 0 of clicks")
	s.expect(dailyRows, "[[01 2] [03 100]]")

	spec.Rejects = "late"
	s.put(spec)
	s.awaitRows(dailyRows, "[[01 2] [03 101]]")
	s.expect(fmt.Sprintf("select value, headers.%q from stream(late)", view.RejectOffsetHeader), "[["+click(1)+" 102]]")
	s.awaitStatus(spec, "the counts", func(status view.Status) bool { return status.Refresh.Rejected == 1 && status.Refresh.Rows == 2 })
}

func TestEachBadRecordIsRejectedOnce(t *testing.T) {
	c := newClicks(t, 1)
	spec := c.spec("v", "select id, 12 / n::int as share from stream(clicks)", "id bigint", "share numeric(1,0)")
	spec.Append, spec.Rejects = true, "bad"
	c.survive(spec)
	// A division by zero is the error of an operator, and a share of 12 that of the declared type.
	c.awaitRows("select id from stream(bad) order by 1", c.answer("select id from stream(every) where n < 2 order by 1"))
	c.awaitRows("select id from stream(v) order by 1", c.answer("select id from stream(every) where n >= 2 order by 1"))
}

func TestAnUnavailableRegistryRejectsNothing(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("t", 1)
	s.produce(&kgo.Record{Topic: "t", Value: s.avro("t", false, "st")})
	spec := s.spec("v", "select st from stream(t)", "st text")
	spec.Append, spec.Rejects = true, "bad"
	s.put(spec)
	s.awaitCurrent(spec)
	next := s.avro("t", false, "st", "more")
	s.registryDown.Store(true)
	s.produce(&kgo.Record{Topic: "t", Value: next})
	s.awaitBlocked(spec, "")
	s.registryDown.Store(false)
	s.awaitRows("select count(*) from stream(v)", "[[2]]")
	s.expect("select count(*) from stream(bad)", "[[0]]")
}

func TestNoChangeGivesUpTotalsWhoseInputHasExpired(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("clicks", 1)
	s.send("clicks", click(1), click(1), click(2), click(3))
	spec := s.stored("daily", dailyQuery, "day timestamptz", "n bigint")
	s.put(spec)
	s.awaitCurrent(spec)

	// While the input is whole, a query with other operators gets a new state.
	spec.Query = strings.Replace(dailyQuery, "count(*)", "sum(10)", 1)
	s.put(spec)
	s.awaitRows(dailyRows, "[[01 20] [02 10] [03 10]]")
	s.trim("clicks", 2)

	// What follows the stored operators can change at any time.
	spec.Query = strings.Replace(dailyQuery, "count(*)", "sum(10) + 1", 1)
	s.put(spec)
	const kept = "[[01 21] [02 11] [03 11]]"
	s.awaitRows(dailyRows, kept)

	changed, resident := spec, spec
	changed.Query, resident.Stored = dailyQuery, false
	for _, c := range []struct {
		spec view.Spec
		says string
	}{{changed, "--since TIME"}, {resident, "Keep `stored: true`"}} {
		if status, answer := s.try(c.spec.Props()); status != 400 || !strings.Contains(answer, c.says) {
			t.Errorf("%d %s", status, answer)
		}
	}
	s.call("DELETE", "/connectors/daily", "")
	if status, answer := s.try(changed.Props()); status != 400 {
		t.Errorf("after a deletion: %d %s", status, answer)
	}
	resident.Query = strings.Replace(dailyQuery, " group", " where rowoffset >= 2 group", 1)
	s.put(resident)
	s.awaitBlocked(resident, "those of a stored view")

	s.replaceWorker() // as a reset of the offsets
	s.put(spec)
	s.awaitCurrent(spec)
	day := func(n int) time.Time { return time.Date(2026, 1, n, 0, 0, 0, 0, time.UTC) }
	s.rebuild(spec, view.Rebuild{})
	s.awaitBlocked(spec, "cannot be computed again")
	s.rebuild(changed, view.Rebuild{Since: day(1)})
	s.awaitBlocked(changed, "may be as new as 2026-01-01T12:00:00Z")
	s.expect(dailyRows, kept)

	s.rebuilt(changed, view.Rebuild{Since: day(2)})
	s.expect(dailyRows, "[[01 21] [02 1] [03 1]]")
	s.replaceWorker()
	s.put(changed)
	s.send("clicks", click(3), click(1))
	s.awaitBlocked(changed, "offset 5 of partition 0 of clicks") // its window is frozen
	s.expect(dailyRows, "[[01 21] [02 1] [03 2]]")

	s.rebuilt(changed, view.Rebuild{Discard: true})
	s.expect(dailyRows, "[[01 1] [02 1] [03 2]]")
	checkpoint := must(spec.Checkpoints(t.Context(), s.cfg.Client))[0]
	s.expect(`select count(*) from table("daily-state")`, fmt.Sprintf("[[%d]]", checkpoint.Entries+1)) // no entry of an old generation is left
}

func TestDeletedUnreadInputBlocks(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("payments", 1)
	s.send("payments", payment(1, 5))
	spec := s.spend(view.PlanStored)
	s.put(spec)
	s.awaitCurrent(spec)
	s.call("PUT", "/connectors/spend/pause", "")
	s.awaitStatus(spec, "the pause", func(status view.Status) bool { return status.State == "paused" })
	s.send("payments", payment(1, 6), payment(1, 7))
	s.trim("payments", 2)
	s.resume("spend")
	s.awaitBlocked(spec, "the offsets 1 to 1 of partition 0 of payments were deleted before the view has read them")
	s.expect(spendRows, "[[1 5]]")
}

func TestAStoredViewWritesTrimmedRowsAgain(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("payments", 1)
	s.send("payments", payment(1, 5), payment(2, 7))
	spec := s.spend(view.PlanStored)
	s.put(spec)
	s.awaitCurrent(spec)
	s.trim("payments", 2)
	setPolicy := func(policy string) { // a broker refuses to trim a topic that is only compacted
		must(s.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "cleanup.policy", Value: &policy},
			{Name: "deletion.protection.enable", Value: new("false")}}, "spend"))
	}
	setPolicy("compact,delete")
	s.awaitBlocked(spec, "its cleanup.policy is not compact")
	s.trim("spend", s.end("spend"))
	setPolicy("compact")
	s.awaitRows("select uid, total from table(spend) with (history = 'partial') order by 1", "[[1 5] [2 7]]")
}

func TestForgetRemovesAKeyFromTheStateAndTheTopic(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("payments", 1)
	s.send("payments", payment(1, 5), payment(4711, 7))
	spec := s.spend(view.PlanStored)
	s.put(spec)
	s.awaitCurrent(spec)
	s.trim("payments", 2)
	s.rebuilt(spec, view.Rebuild{Forget: []string{"4711"}})
	s.expect(spendRows, "[[1 5]]")
	s.stop("spend")
	s.resume("spend") // the request is carried out only once
	s.send("payments", payment(4711, 1))
	s.awaitRows(spendRows, "[[1 5] [4711 1]]")
}

func TestAnAppendingViewNeverRepeatsARowUnlessItIsAsked(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("payments", 2, "retention.ms", "86400000")
	s.send("payments", payment(1, 5), payment(2, 5))
	const rows = "select uid, cents from stream(v) order by rowoffset"
	spec := s.spec("v", "select uid, cents from stream(payments)", "uid bigint", "cents bigint")
	spec.Append, spec.Key = true, nil
	s.put(spec)
	s.awaitRows(rows, "[[1 5] [2 5]]")
	rules, partitions := must(query.CleanupOf(t.Context(), s.cfg.Client, "v")), must(scan.Describe(t.Context(), s.cfg.Client, "v")).Partitions
	if len(partitions) != 2 || !rules.Retains(23*time.Hour) || rules.Retains(25*time.Hour) {
		t.Errorf("the topic has %d partitions, and %+v", len(partitions), rules)
	}

	// The new state has the keys of the old input.
	spec.Query = "select distinct on (uid) uid, cents from stream(payments)"
	s.put(spec)
	s.awaitCurrent(spec)
	since := time.Now()
	s.send("payments", payment(1, 6), payment(3, 6))
	s.awaitRows(rows, "[[1 5] [2 5] [3 6]]")

	s.rebuilt(spec, view.Rebuild{Since: since})
	s.expect(rows, "[[1 5] [2 5] [3 6] [1 6] [3 6]]")
}

func TestAResidentViewBecomesStoredOnlyWithItsWholeInput(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("payments", 1)
	s.send("payments", payment(1, 5), payment(2, 5))
	for _, name := range []string{"spend", "trimmed"} {
		spec := s.spend(view.PlanResident)
		spec.Name = name
		s.put(spec)
		s.awaitCurrent(spec)
	}
	spec := s.spend(view.PlanStored)
	s.put(spec)
	s.awaitStatus(spec, "the plan", func(status view.Status) bool { return status.Plan == view.PlanStored })
	s.trim("payments", 2)
	s.send("payments", payment(1, 1))
	s.awaitRows(spendRows, "[[1 6] [2 5]]")

	spec.Name = "trimmed"
	s.put(spec)
	s.awaitBlocked(spec, "cannot be computed again")
}

func TestAViewNeverAdoptsAStateTopic(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("payments", 1)
	s.cluster.CreateTopic("empty-state", 1, "cleanup.policy", "compact")
	s.cluster.CreateTopic("used-state", 1, "cleanup.policy", "compact")
	s.change("used-state", "1")
	for _, name := range []string{"empty", "used"} {
		spec := s.stored(name, spendQuery, "uid bigint", "total bigint")
		spec.Config["topic.adopt"] = "true"
		s.put(spec)
		s.awaitBlocked(spec, "only in a topic that it has created")
	}
	if ends := s.end("empty-state") + s.end("used-state"); ends != 1 {
		t.Errorf("the topics have %d records", ends)
	}
}

func TestAnyNumberOfTasksGivesTheSameResultOrBlocks(t *testing.T) {
	c := newClicks(t, 5)
	spec := c.stored("v", "select key as who, sum(n) as total from stream(clicks) group by key", "who text", "total bigint")
	spec.Shards = 3
	c.survive(spec)
	for _, tasks := range []string{"1", "2"} {
		spec.Config["tasks.max"] = tasks
		c.put(spec)
		c.feed()
		c.awaitRerun(spec, "select who, total from table(v)", "1")
	}
	want := c.answer("select count(*) from table(v)")
	c.awaitStatus(spec, "the rows of all shards", func(status view.Status) bool {
		return status.Current && fmt.Sprint([][]int64{{status.Refresh.Rows}}) == want
	})

	right := must(producer.ParsePartitioner("murmur2"))([]byte("u1"), 5)
	c.sendTo(&kgo.Record{Topic: "clicks", Partition: int32(right+1) % 5, Key: []byte("u1"), Value: []byte(`{"n":1}`)})
	c.awaitBlocked(spec, "is not where the partitioner murmur2_random puts its key")

	spec.Shards = 2
	if status, answer := c.try(spec.Props()); status != 400 || !strings.Contains(answer, "cannot change") {
		t.Errorf("%d %s", status, answer)
	}
}

// A change of one row of a table changes all rows of the view, far more than a transaction has in these tests.
func TestTheRowsOfOneUpdateSpanTransactions(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("payments", 1)
	s.cluster.CreateTopic("rates", 1, "cleanup.policy", "compact")
	var payments []string
	for uid := range 100 {
		payments = append(payments, payment(uid, 1))
	}
	s.send("payments", payments...)
	setRate := func(rate int) {
		s.produce(&kgo.Record{Topic: "rates", Key: []byte("k"), Value: fmt.Appendf(nil, `{"cents":1,"rate":%d}`, rate)})
	}
	setRate(1)
	spec := s.stored("spend", "select p.uid, p.total * r.rate as total from ("+spendQuery+") p join table(rates) r on r.cents = p.total",
		"uid bigint", "total bigint")
	s.put(spec)
	s.awaitCurrent(spec)
	s.stop("spend")
	s.trim("payments", 100)
	setRate(2)
	s.crashAfter(spec, 10, func() {})
	if got := s.answer("select count(distinct total) from table(spend)"); got != "[[2]]" {
		t.Errorf("the crash has left %s different totals", got)
	}
	s.replaceWorker()
	s.put(spec)
	s.awaitRows("select count(*), sum(total) from table(spend)", "[[100 200]]")
}

func TestACrashInTheFirstStepOverATrimmedStreamLosesNothing(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("payments", 1)
	for uid := range 3 {
		s.send("payments", payment(uid, 1))
	}
	s.trim("payments", 1)
	spec := s.stored("spend", "select 100 * uid + g as uid, sum(cents) as total from stream(payments), generate_series(1, 50) g group by 1",
		"uid bigint", "total bigint")
	s.crashAfter(spec, 32, func() {})
	if checkpoint := must(spec.Checkpoints(t.Context(), s.cfg.Client))[0]; checkpoint.Generation != 0 || !checkpoint.Unfinished {
		t.Fatalf("the crash has left %+v", checkpoint)
	}
	s.replaceWorker()
	s.put(spec)
	s.awaitRows("select count(*), sum(total) from table(spend)", "[[100 100]]")
}

func TestAnOldRequestDiscardsNothingAfterTheStateIsLost(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("payments", 1)
	s.send("payments", payment(1, 5))
	spec := s.spend(view.PlanStored)
	s.put(spec)
	s.awaitCurrent(spec)
	s.rebuilt(spec, view.Rebuild{Discard: true})
	s.trim("payments", 1)
	if _, err := s.admin.DeleteTopic(t.Context(), "spend-state"); err == nil {
		t.Fatal("the state topic has no protection")
	}
	must(s.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "deletion.protection.enable", Value: new("false")}}, "spend-state"))
	must(s.admin.DeleteTopic(t.Context(), "spend-state"))
	s.awaitBlocked(spec, "lacks their state")
	s.expect(spendRows, "[[1 5]]")
}

func TestInvalidStoredViewsAreRefused(t *testing.T) {
	s := newStage(t, nil)
	other := s.stored("other", spendQuery, "uid bigint", "total bigint")
	other.Rejects = "taken"
	s.put(other)
	for says, change := range map[string]func(*view.Spec){
		"only a stored view takes rejects.topic": func(v *view.Spec) { v.Stored, v.Rejects = false, "bad" },
		"only a stored view takes shards":        func(v *view.Spec) { v.Stored, v.Shards = false, 2 },
		"needs the columns that identify a row":  func(v *view.Spec) { v.Key = nil },
		"cannot be appended":                     func(v *view.Spec) { v.Append = true },
		"cannot be stored":                       func(v *view.Spec) { v.Query = s.spend(view.PlanRerun).Query },
		"cannot have shards":                     func(v *view.Spec) { v.Shards = 2 },
		"already reads or writes payments":       func(v *view.Spec) { v.Rejects = "payments" },
		"writes its rejects to taken":            func(v *view.Spec) { v.Rejects = "taken" },
		"the partitioner is":                     func(v *view.Spec) { v.Partitioner = "random" },
		"only a stored view can close windows": func(v *view.Spec) {
			v.Stored, v.Query = false, "select date_trunc('day', rowtime) as uid, count(*) as total from stream(payments) with (lateness = '1 hour') group by 1"
		},
	} {
		spec := s.spend(view.PlanStored)
		change(&spec)
		if status, answer := s.try(spec.Props()); status != 400 || !strings.Contains(answer, says) {
			t.Errorf("want %q: %d %s", says, status, answer)
		}
	}
	// Release 0.10.0 has only the other class, and so refuses these views.
	if classes := []string{other.Props()["connector.class"], view.Spec{Append: true}.Props()["connector.class"]}; slices.Contains(classes, view.Class) {
		t.Errorf("the classes are %v", classes)
	}
}
