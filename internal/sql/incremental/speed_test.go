package incremental_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/incremental"
)

const clicks = "events with (event_time = 'clicked', lateness = '1 hour')"

var jobs = []struct {
	name, statement string
	output          incremental.Output
}{
	{"filter", "select id, uid, cents from events where cents > 9900", incremental.Output{Append: true}},
	{"top_ten", "select page, count(*) as clicks from events group by page order by clicks desc limit 10", incremental.Output{Key: []string{"page"}}},
	{"fraud", "select p.id, p.uid, p.cents from events p with (lateness = '1 hour') join table(profiles) for system_time as of p.rowtime r " +
		"on r.uid = p.uid where p.cents > r.max_cents", incremental.Output{Append: true}},
	{"fraud_resident", "select p.id, p.uid, p.cents from events p join table(profiles) r on r.uid = p.uid where p.cents > r.max_cents",
		incremental.Output{Key: []string{"id"}}},
	{"sessions", "select uid, began, max(clicked) as ended, count(*) as clicks from (select uid, clicked, session_start(interval '30 minutes') " +
		"over (partition by uid order by clicked) as began from " + clicks + ") c group by 1, 2", incremental.Output{Key: []string{"uid", "began"}}},
	{"deduplicated", "select distinct on (id, clicked) id, uid, page, cents, clicked from " + clicks, incremental.Output{Append: true}},
	{"daily", "select date_trunc('day', clicked) as began, country, count(*) as clicks, sum(cents) as cents from events group by 1, 2",
		incremental.Output{Key: []string{"began", "country"}}},
}

// BenchmarkJobs reports the CPU time of the operators for a record of JSON, with its decoding, its changes and its entries. Run it with
// -benchtime=5000000x for a long history. With -cpu=2, two lanes decode.
func BenchmarkJobs(b *testing.B) {
	const stepRecords, users = 10_000, 200_000
	w := newWorld(b)
	w.topic("events", 1)
	w.topic("profiles", 1)
	profile := func(uid int) string { return fmt.Sprintf(`{"uid":%d,"max_cents":%d}`, uid, 9900+uid%100) }
	w.add("events", 0, epoch, "", string(click(rand.New(rand.NewPCG(1, 1)), 0, users).Value))
	w.add("profiles", 0, epoch, "0", profile(0))
	var profiles []scan.Record
	for uid := range users {
		profiles = append(profiles, scan.Record{Record: record.Record{Offset: int64(uid), Timestamp: epoch.UnixMilli(),
			Key: fmt.Append(nil, uid), Value: []byte(profile(uid))}})
	}
	for _, job := range jobs {
		b.Run(job.name, func(b *testing.B) {
			v := w.follow(job.statement, job.output)
			if v.lanes = runtime.GOMAXPROCS(0); v.lanes == 1 {
				v.lanes = 0
			}
			v.start()
			if table := slices.IndexFunc(v.Class().Inputs, func(in incremental.Input) bool { return in.Topic == "profiles" }); table >= 0 {
				if _, err := v.Push(table, profiles); err != nil {
					b.Fatal(err)
				}
				v.step()
			}
			random, records := rand.New(rand.NewPCG(1, 1)), make([]scan.Record, 0, stepRecords)
			var cpu time.Duration
			var peak int64
			for done := 0; done < b.N; done += len(records) {
				b.StopTimer()
				for records = records[:0]; len(records) < min(stepRecords, b.N-done); {
					records = append(records, click(random, done+len(records), users))
				}
				b.StartTimer()
				began := testrun.CPU()
				_, errPush := v.Push(0, records)
				step, err := v.Step(epoch.AddDate(1, 0, 0), v.partitions())
				if err != nil || errPush != nil {
					b.Fatal(errPush, err)
				}
				for range step.Changes {
				}
				cpu, peak = cpu+testrun.CPU()-began, max(peak, v.Memory())
			}
			b.ReportMetric(float64(cpu)/float64(b.N), "cpu-ns/record")
			b.ReportMetric(float64(peak)/(1<<20), "MiB")
		})
	}
}

// click returns one of ten events a second. Each user clicks for a few minutes.
func click(random *rand.Rand, n, users int) scan.Record {
	at := epoch.Add(time.Duration(n) * 100 * time.Millisecond)
	value := fmt.Appendf(nil, `{"id":%d,"uid":%d,"page":"/p/%d","cents":%d,"country":"c%d","clicked":"%s"}`, n, (n/10+random.IntN(500))*7919%users,
		random.IntN(1+random.IntN(10_000)), random.IntN(10_000), random.IntN(20), at.Format("2006-01-02T15:04:05.000Z"))
	return scan.Record{Record: record.Record{Offset: int64(n), Timestamp: at.UnixMilli(), Value: value}}
}
