package view_test

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/connectors/view"
)

const (
	spendQuery = "select uid, sum(cents) as total from stream(payments) group by 1"
	spendRows  = "select uid, total from table(spend) order by 1"
)

func payment(uid, cents int) string { return fmt.Sprintf(`{"uid":%d,"cents":%d}`, uid, cents) }

// spend returns a view of payments with one of the plans. A subquery in an expression has no operator.
func (s *stage) spend(plan string) view.Spec {
	spec := s.spec("spend", spendQuery, "uid bigint", "total bigint")
	spec.Stored = plan == view.PlanStored
	if plan == view.PlanRerun {
		spec.Query += " having count(*) > (select 0)"
	}
	return spec
}

var plans = []string{view.PlanRerun, view.PlanResident, view.PlanStored}

func TestTheStatusNamesThePlanAndOnlyARerunReadsAgain(t *testing.T) {
	for _, plan := range plans {
		t.Run(plan, func(t *testing.T) {
			s := newStage(t, nil)
			s.cluster.CreateTopic("payments", 1, "retention.ms", "-1")
			s.repeat("payments", payment(1, 1), 50)
			spec := s.spend(plan)
			s.put(spec)
			if status := s.awaitCurrent(spec); status.Plan != plan || status.Reason == "" || status.Grows == "" {
				t.Errorf("got %+v", status.Choice)
			}
			s.send("payments", payment(2, 7))
			status := s.awaitStatus(spec, "a second row", func(status view.Status) bool { return status.Refresh.Rows == 2 })
			if read := status.Refresh.Read; (read > 1) != (plan == view.PlanRerun) {
				t.Errorf("the view has read %d records for one new one", read)
			}
			s.expect(spendRows, "[[1 50] [2 7]]")
		})
	}
}

func TestABadRecordBlocksUntilItIsSkipped(t *testing.T) {
	for _, plan := range plans {
		t.Run(plan, func(t *testing.T) {
			s := newStage(t, nil)
			s.cluster.CreateTopic("payments", 1)
			s.send("payments", payment(1, 5))
			spec := s.spend(plan)
			s.put(spec)
			s.awaitCurrent(spec)
			s.send("payments", `{"uid":1,"ce`, payment(1, 7))
			status := s.awaitBlocked(spec, "`millrace connect skip spend` passes it")
			if problems := fmt.Sprint(status.Problems); spec.Stored && !strings.Contains(problems, "Retention begins to delete the unread records at") {
				t.Error(problems)
			}
			s.expect(spendRows, "[[1 5]]")

			s.awaitStatus(spec, "the bad record", func(status view.Status) bool { return len(status.Bad) == 1 })
			var bad connectors.BadRecords
			must(0, s.get(t.Context(), "/connectors/spend/skip", &bad))
			if len(bad.Records) != 1 || bad.Records[0].Offset != 1 || string(bad.Records[0].Value) != `{"uid":1,"ce` {
				t.Fatalf("got %+v", bad)
			}
			if status, answer := s.call("POST", "/connectors/spend/skip", string(must(json.Marshal(bad.Records[0].Position)))); status >= 300 {
				t.Fatal(answer)
			}
			s.awaitRows(spendRows, "[[1 12]]")
			s.awaitStatus(spec, "the skipped record", func(status view.Status) bool { return len(status.Refresh.Skipped) == 1 && status.Bad == nil })

			s.stop("spend")
			s.resume("spend")
			s.send("payments", payment(1, 1))
			s.awaitRows(spendRows, "[[1 13]]")
		})
	}
}

func TestARowThatTheTopicWouldRefuseStopsTheWholeStep(t *testing.T) {
	for _, plan := range plans {
		t.Run(plan, func(t *testing.T) {
			s := newStage(t, nil)
			s.cluster.CreateTopic("payments", 1)
			s.cluster.CreateTopic("spend", 1, "cleanup.policy", "compact", "max.message.bytes", "4000")
			s.send("payments", payment(1, 1), payment(2, 1))
			spec := s.spend(plan)
			spec.Query = strings.Replace(spec.Query, " from", ", repeat('x', sum(cents)::int) as bar from", 1)
			spec.Columns, spec.Config["topic.adopt"] = append(spec.Columns, view.Column{Name: "bar", Type: "text"}), "true"
			s.put(spec)
			s.awaitCurrent(spec)
			s.send("payments", payment(1, 1), payment(2, 5000))
			s.awaitBlocked(spec, "more than the max.message.bytes of spend (4000)")
			s.expect(spendRows, "[[1 1] [2 1]]")
			s.send("payments", payment(2, -5000))
			s.awaitRows(spendRows, "[[1 2] [2 1]]")
		})
	}
}

func TestAViewWithoutMemoryRerunsOrBlocks(t *testing.T) {
	s := newStage(t, map[string]string{"view.state.bytes": "1000"})
	s.cluster.CreateTopic("payments", 1)
	s.send("payments", payment(1, 5))
	spec := s.spend(view.PlanResident)
	s.put(spec)
	if status := s.awaitCurrent(spec); status.Plan != view.PlanRerun || !strings.Contains(status.Reason, "view.state.bytes") {
		t.Errorf("got %+v", status.Choice)
	}
	s.expect(spendRows, "[[1 5]]")

	spec = s.stored("kept", spendQuery, "uid bigint", "total bigint")
	s.put(spec)
	s.awaitBlocked(spec, "view.state.bytes")
}

func TestAViewThatBeginsWithAnEmptyTopicGetsItsTypesLater(t *testing.T) {
	for _, plan := range plans[1:] {
		t.Run(plan, func(t *testing.T) {
			s := newStage(t, nil)
			s.cluster.CreateTopic("t", 1)
			spec := s.spec("v", "select count(*) as n, max(at) as last from stream(t)", "n int", "last text")
			spec.Stored = plan == view.PlanStored
			s.put(spec)
			s.awaitCurrent(spec)
			s.send("t", `{"at":"2026-01-05T08:00:00.5Z"}`, `{"at":"2026-01-05T08:00:00Z"}`)
			s.awaitRows("select n, last from table(v)", "[[2 2026-01-05T08:00:00.5Z]]")
		})
	}
}

func TestAViewFollowsASchemaThatWidensAType(t *testing.T) {
	for _, plan := range plans[1:] {
		t.Run(plan, func(t *testing.T) {
			s := newStage(t, nil)
			s.cluster.CreateTopic("payments", 1)
			pay := func(typeName string, cents []byte) {
				id := s.register("payments", "AVRO",
					`{"type":"record","name":"P","fields":[{"name":"uid","type":"int"},{"name":"cents","type":"`+typeName+`"}]}`)
				s.produce(&kgo.Record{Topic: "payments", Value: append(append(id, 2), cents...)})
			}
			pay("int", []byte{10})
			spec := s.spend(plan)
			spec.Columns[1].Type, spec.Rejects = "numeric(9,1)", map[bool]string{true: "bad"}[spec.Stored]
			s.put(spec)
			s.awaitRows(spendRows, "[[1 5.0]]")
			s.awaitCurrent(spec)
			if spec.Stored {
				s.trim("payments", 1)
			}
			pay("long", []byte{2})
			s.awaitRows(spendRows, "[[1 6.0]]")
			pay("double", binary.LittleEndian.AppendUint64(nil, math.Float64bits(0.5)))
			if spec.Stored { // a sum of integers cannot take that value, and its input has expired
				s.awaitBlocked(spec, "the types of the query's sources have changed")
				s.expect("select count(*) from stream(bad)", "[[0]]")
				return
			}
			s.awaitRows(spendRows, "[[1 6.5]]")
		})
	}
}

// Such a worker has a transactional producer of its own for each task, with which it stores the offsets.
func TestViewsRunOnAWorkerWithExactlyOnceSupport(t *testing.T) {
	s := newStage(t, map[string]string{"offset.storage.file.filename": "", "group.id": "g", "exactly.once.source.support": "enabled",
		"config.storage.topic": "configs", "offset.storage.topic": "offsets", "status.storage.topic": "statuses",
		"offset.storage.partitions": "1", "status.storage.partitions": "1", "config.storage.replication.factor": "1",
		"offset.storage.replication.factor": "1", "status.storage.replication.factor": "1"})
	s.cluster.CreateTopic("payments", 1)
	s.send("payments", payment(1, 5))
	for _, plan := range plans {
		spec := s.spend(plan)
		spec.Name = plan
		s.await("201 ", func() string {
			status, answer := s.try(spec.Props())
			return fmt.Sprint(status, " ", answer)
		})
		s.awaitCurrent(spec)
	}
	s.send("payments", payment(1, 1))
	for _, plan := range plans {
		s.awaitRows(fmt.Sprintf("select total from table(%q)", plan), "[[6]]")
	}
}
