package view_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/connectors/view/state"
)

// copied is a record of partition 0, as a backup or a mirror has it.
type copied struct {
	Offset     int64
	TimeMs     int64
	Key, Value []byte
	Headers    []kgo.RecordHeader `json:",omitempty"`
}

// moment has the topics of a view, without the view's name: "" for its output, -state and -in.
type moment map[string][]copied

func (s *stage) moment(name string) moment {
	m := make(moment)
	for _, suffix := range []string{"", "-state", "-in"} {
		for _, r := range s.records(name+suffix, scan.Committed) {
			m[suffix] = append(m[suffix], copied{r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers})
		}
	}
	return m
}

// restore creates the topics of a view with new ids. It ends a transaction where the original has a marker, so the offsets stay.
func (s *stage) restore(name string, m moment) {
	client := s.cluster.Client(kgo.TransactionalID("restore"), kgo.ProducerLinger(0))
	defer client.Close()
	for suffix, records := range m {
		s.cluster.CreateTopic(name+suffix, 1, "retention.ms", "-1", "cleanup.policy", map[bool]string{true: "delete", false: "compact"}[suffix == "-in"])
		var batch []*kgo.Record
		for i, r := range records {
			batch = append(batch, &kgo.Record{Topic: name + suffix, Timestamp: time.UnixMilli(r.TimeMs), Key: r.Key, Value: r.Value, Headers: r.Headers})
			if suffix == "" && (i+1 == len(records) || records[i+1].Offset > r.Offset+1) {
				must(0, client.BeginTransaction())
				must(0, client.ProduceSync(s.Context(), batch...).FirstErr())
				must(0, client.EndTransaction(s.Context(), kgo.TryCommit))
				batch = nil
			}
		}
		if batch != nil {
			s.sendTo(batch...)
		}
	}
}

const (
	totalsQuery = `select uid, sum(cents) as total from stream("v-in") group by 1`
	totalsRows  = "select uid, total from table(v) order by 1"
)

func TestARestoredViewContinuesIfItsTopicsAgreeAndElseBlocks(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("v-in", 1)
	spec := s.stored("v", totalsQuery, "uid bigint", "total bigint")
	s.send("v-in", payment(1, 5))
	s.put(spec)
	s.awaitCurrent(spec)
	old := s.moment("v")
	s.send("v-in", payment(1, 6), payment(2, 7))
	s.awaitRows(totalsRows, "[[1 11] [2 7]]")
	s.stop("v")
	now := s.moment("v")

	of := func(output, state, input []copied) moment { return moment{"": output, "-state": state, "-in": input} }
	diverged := slices.Clone(now["-in"]) // a forced promotion has given the offset to another record
	diverged[2].TimeMs++
	entries := len(now["-state"])
	cut, holed := now["-state"][:entries-1], slices.Delete(slices.Clone(now["-state"]), entries-2, entries-1)
	const whole, ahead, behind, shorter = "[[1 12] [2 7]]", "newer than the view's state", "partition 0 of v ends", "partition 0 of v-in ends"
	for name, c := range map[string]struct {
		moment
		want    string // the rows after a further payment, or why the view blocks
		rebuilt string // the rows after a rebuild, if that is possible without --discard
	}{
		"all new":              {now, whole, ""},
		"all old":              {old, "[[1 6]]", ""},
		"only input new":       {of(old[""], old["-state"], now["-in"]), whole, ""},
		"state cut in a step":  {of(old[""], cut, now["-in"]), whole, ""},
		"only output new":      {of(now[""], old["-state"], old["-in"]), ahead, ""},
		"only state old":       {of(now[""], old["-state"], now["-in"]), ahead, "[[1 11] [2 7]]"},
		"only output old":      {of(old[""], now["-state"], now["-in"]), behind, "[[1 11] [2 7]]"},
		"only state new":       {of(old[""], now["-state"], old["-in"]), shorter, ""},
		"only input old":       {of(now[""], now["-state"], old["-in"]), shorter, ""},
		"diverged input":       {of(now[""], now["-state"], diverged), "has another record at offset 2", ""},
		"a hole in the state":  {of(now[""], holed, now["-in"]), "incomplete or damaged", "[[1 11] [2 7]]"},
		"state without a copy": {moment{"": now[""], "-in": now["-in"]}, "lacks their state", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t, nil)
			s.restore("v", c.moment)
			spec := s.stored("v", totalsQuery, "uid bigint", "total bigint")
			before := len(s.records("v", scan.Uncommitted))
			s.put(spec)
			if c.want[0] == '[' {
				s.awaitCurrent(spec)
				s.stop("v") // the next start finds what this one has repaired
				s.resume("v")
				s.send("v-in", payment(1, 1))
				s.awaitRows(totalsRows, c.want)
				return
			}
			s.awaitBlocked(spec, c.want)
			if after := len(s.records("v", scan.Uncommitted)); after != before {
				t.Errorf("the view has written %d records", after-before)
			}
			if c.rebuilt != "" {
				s.rebuilt(spec, view.Rebuild{})
				s.expect(totalsRows, c.rebuilt)
			}
		})
	}
}

var isRecording = flag.Bool("record", false, "record the fixture of the present version of the state")

// The fixture has the topics of a view as the first release with its version of the format has written them. The queries have groups,
// top-N, deduplication and sessions.
func TestTheStateOfEachVersionOpens(t *testing.T) {
	event := func(uid, minute int) string {
		return fmt.Sprintf(`{"uid":%d,"cents":%d,"at":"2026-01-01T10:%02d:00Z"}`, uid, minute+1, minute)
	}
	for name, c := range map[string]struct{ query, want string }{
		"groups": {`select uid, sum(cents) + count(distinct cents) + max(cents) as total from stream("v-in") group by 1`, "[[1 15] [2 5]]"},
		"top":    {`select cents as uid, uid as total from stream("v-in") order by cents desc limit 2`, "[[3 1] [4 1]]"},
		"first":  {`select distinct on (uid) uid, cents as total from stream("v-in")`, "[[1 1] [2 2]]"},
		"sessions": {`select uid, count(*) as total from (select uid, session_start(interval '30 minutes') over (partition by uid order by at) as began
			from stream("v-in")) c group by uid, began`, "[[1 3] [2 1]]"},
	} {
		path := filepath.Join("testdata", fmt.Sprintf("state-v%d-%s.json", state.Version, name))
		if *isRecording {
			t.Run("record", func(t *testing.T) {
				s := newStage(t, nil)
				s.cluster.CreateTopic("v-in", 1, "retention.ms", "-1")
				s.send("v-in", event(1, 0), event(2, 1), event(1, 2))
				spec := s.stored("v", c.query, "uid bigint", "total bigint")
				s.put(spec)
				s.awaitCurrent(spec)
				must(0, os.WriteFile(path, append(must(json.Marshal(s.moment("v"))), '\n'), 0o644))
			})
			continue
		}
		paths := must(filepath.Glob(filepath.Join("testdata", "state-v*-"+name+".json")))
		if !slices.Contains(paths, path) {
			t.Errorf("%s is missing; record it with -record", path)
		}
		for _, path := range paths {
			t.Run(filepath.Base(path), func(t *testing.T) {
				s := newStage(t, nil)
				var m moment
				must(0, json.Unmarshal(must(os.ReadFile(path)), &m))
				s.restore("v", m)
				spec := s.stored("v", c.query, "uid bigint", "total bigint")
				generation := func() uint64 { return must(spec.Checkpoints(t.Context(), s.cfg.Client))[0].Generation }
				before := generation()
				s.put(spec)
				s.send("v-in", event(1, 3))
				s.awaitRows(totalsRows, c.want)
				if generation() != before {
					t.Error("the view has computed its state again, which it cannot once its input has expired")
				}
			})
		}
	}
}

func TestANewerStateBlocks(t *testing.T) {
	s := newStage(t, nil)
	s.cluster.CreateTopic("v-in", 1)
	checkpoint := must((&state.Checkpoint{View: "v", Shards: 1}).Record())
	checkpoint.Value[0]++
	s.cluster.CreateTopic("v-state", 1, "cleanup.policy", "compact")
	s.produce(&kgo.Record{Topic: "v-state", Key: checkpoint.Key, Value: checkpoint.Value})
	spec := s.stored("v", totalsQuery, "uid bigint", "total bigint")
	s.put(spec)
	if status := s.awaitBlocked(spec, "upgrade the worker"); strings.Contains(fmt.Sprint(status.Problems), "rebuild") {
		t.Error(status.Problems)
	}
}
