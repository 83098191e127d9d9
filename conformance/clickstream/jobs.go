package clickstream

import (
	"bytes"
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/connectors/view"
)

// Job is a stored view. Each has the column id, with the highest id of the events in a row, so that a result shows which input it includes.
type Job struct {
	Name, Query string
	Columns     string   // names and types, with commas between them
	Key         []string // nil for appended output
}

const inEventTime = "stream(events) with (event_time = 'clicked', lateness = '1 hour')"

// Jobs are the five jobs.
var Jobs = []Job{
	{Name: "top_ten", Key: []string{"page"}, Columns: "page text, clicks bigint, id bigint",
		Query: "select page, count(*) as clicks, max(id) as id from stream(events) group by page order by clicks desc, page limit 10"},
	{Name: "fraud", Columns: "id bigint, uid bigint, cents bigint",
		Query: "select p.id, p.uid, p.cents from stream(events) p with (lateness = '1 hour') " +
			"join table(profiles) for system_time as of p.rowtime r on r.uid = p.uid where p.cents > r.max_cents"},
	{Name: "sessions", Key: []string{"uid", "began"}, Columns: "uid bigint, began timestamptz, ended timestamptz, clicks bigint, id bigint",
		Query: "select uid, began, max(clicked) as ended, count(*) as clicks, max(id) as id from (select id, uid, clicked, " +
			"session_start(interval '30 minutes') over (partition by uid order by clicked) as began from " + inEventTime + ") c group by 1, 2"},
	{Name: "deduplicated", Columns: "id bigint, uid bigint, page text, cents bigint, clicked timestamptz",
		Query: "select distinct on (id, clicked) id, uid, page, cents, clicked from " + inEventTime},
	{Name: "daily", Key: []string{"began", "country"}, Columns: "began timestamptz, country text, clicks bigint, cents bigint, id bigint",
		Query: "select date_trunc('day', clicked) as began, country, count(*) as clicks, sum(cents) as cents, max(id) as id " +
			"from stream(events) group by 1, 2"},
}

// Props returns the configuration of the job's connector, with the settings that `millrace view create` proposes.
func (j Job) Props() map[string]string {
	s := view.Spec{Name: j.Name, Query: j.Query, Key: j.Key, Every: view.IncrementalEvery, Stored: true, Append: j.Key == nil}
	for column := range strings.SplitSeq(j.Columns, ", ") {
		name, typ, _ := strings.Cut(column, " ")
		s.Columns = append(s.Columns, view.Column{Name: name, Type: typ})
	}
	return s.Props()
}

// Row returns the JSON of a record's row, without the schema that a view writes before it.
func Row(value []byte) []byte {
	if _, payload, has := bytes.CutLast(value, []byte(`"payload":`)); has {
		return payload[:len(payload)-1]
	}
	return value
}

// EachRow hands out the committed rows of a job's output, which must be quiet.
func (j Job) EachRow(ctx context.Context, brokers string, each func(row []byte)) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers), kgo.ConsumeTopics(j.Name), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	if err != nil {
		return err
	}
	defer client.Close()
	ends, err := kadm.NewClient(client).ListCommittedOffsets(ctx, j.Name)
	if err != nil {
		return err
	}
	left, latest := make(map[int32]int64), make(map[string][]byte)
	ends.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			left[o.Partition] = o.Offset
		}
	})
	for len(left) > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("reading %s: %w", j.Name, err)
		}
		for r := range fetches.RecordsAll() {
			if r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
			switch {
			case r.Attrs.IsControl():
			case j.Key == nil:
				each(Row(r.Value))
			case r.Value == nil:
				delete(latest, string(Row(r.Key)))
			default:
				latest[string(Row(r.Key))] = bytes.Clone(Row(r.Value))
			}
		}
	}
	for _, row := range latest {
		each(row)
	}
	return nil
}

// Read returns how many offsets of each partition of the events the job's view has committed. get asks a worker.
func (j Job) Read(ctx context.Context, get view.Get) (map[int32]int64, error) {
	refresh, err := view.LastRefresh(ctx, get, j.Name)
	if err != nil || refresh == nil {
		return nil, err
	}
	return refresh.Positions[Events], nil
}
