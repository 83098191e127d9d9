package findingtest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/rules/grouplag"
)

// The topic has three partitions with the offsets 10 to 99. All groups have stopped reading, so each has a finding.
func TestEveryViewHasTheSameLag(t *testing.T) {
	for _, c := range []struct {
		name      string
		committed []int64 // by partition
		hasMember bool
		want      grouplag.Total
		words     string
	}{
		{"no commit", nil, true, grouplag.Total{WithoutCommit: 270}, "0 records, and 270 records in partitions without a commit"},
		{"some commits", []int64{50}, true, grouplag.Total{Lag: 50, WithoutCommit: 180}, "50 records, and 180 records in partitions without a commit"},
		{"some commits, no member", []int64{50}, false, grouplag.Total{Lag: 50, WithoutCommit: 180},
			"50 records, and 180 records in partitions without a commit"},
		{"all commits", []int64{50, 70, 100}, true, grouplag.Total{Lag: 80}, "80 records"},
	} {
		t.Run(c.name, func(t *testing.T) {
			code := finding.GroupBehind
			if c.hasMember {
				code = finding.GroupStuck
			}
			scenario{code: code, nodes: 2, controllers: 1, properties: settings{"min.insync.replicas": "1"}}.run(t, func(s *scene) {
				s.cluster.CreateTopic("orders", 3)
				s.produceToEach("orders", 3, 90)
				var deleted, committed kadm.Offsets
				for p := range int32(3) {
					deleted.AddOffset("orders", p, 10, -1)
				}
				_, err := s.admin.DeleteRecords(s.Context(), deleted)
				s.must(err)
				for p, at := range c.committed {
					committed.AddOffset("orders", int32(p), at, -1)
				}
				if len(committed) > 0 {
					s.await("the commit", func() bool { return s.admin.CommitAllOffsets(s.Context(), "billing", committed) == nil })
				}
				if c.hasMember {
					s.background(func(ctx context.Context) error { return s.idleMember(ctx, "billing") })
				}
				time.Sleep(time.Minute)
				s.produceToEach("orders", 3, 10) // without a commit, only new records raise a finding
				time.Sleep(20 * time.Minute)

				sentence := "Its lag is " + c.words + "."
				s.seeSaying("group/billing", sentence)
				for view, got := range s.totalsOfBilling() {
					if got != c.want {
						s.Errorf("%s has %v, want %v", view, got, c.want)
					}
				}
				page, err := s.get(s.console, "/api/groups/billing")
				s.must(err)
				s.prints(page, sentence)
				lag, _, _ := strings.Cut(c.words, ", ")
				s.prints(s.millrace("group", "describe", "billing"), "Lag         "+lag)
			})
		})
	}
}

func (s *scene) produceToEach(topic string, partitions int32, count int) {
	var records []*kgo.Record
	for p := range partitions {
		for range count {
			records = append(records, &kgo.Record{Topic: topic, Partition: p})
		}
	}
	s.must(s.cluster.Client(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(s.Context(), records...).FirstErr())
}

// totalsOfBilling returns what each view reports of the group billing.
func (s *scene) totalsOfBilling() map[string]grouplag.Total {
	totals := map[string]grouplag.Total{}
	for _, line := range []string{"group describe billing", "group list billing --lag"} {
		var total grouplag.Total
		s.must(json.Unmarshal([]byte(s.millrace(strings.Fields(line+" --output json")...)), &total))
		totals[line] = total
	}
	s.console = nil // a new one has no cached lists
	_, err := s.askConsole()
	s.must(err)
	for _, path := range []string{"/api/groups", "/api/groups/billing", "/api/topics/orders/groups"} {
		type total struct{ CommittedLag, WithoutCommit int64 }
		var response struct {
			total
			Groups []total
		}
		page, err := s.get(s.console, path)
		s.must(err)
		s.must(json.Unmarshal([]byte(page), &response))
		if strings.HasPrefix(path, "/api/topics") {
			response.total = response.Groups[0]
		}
		totals[path] = grouplag.Total{Lag: response.CommittedLag, WithoutCommit: response.WithoutCommit}
	}
	metrics := s.scrapeNodes()
	sum := func(name string) (n int64) {
		for _, series := range regexp.MustCompile(fmt.Sprintf(`(?m)^%s\{.*"billing".* (\d+)$`, name)).FindAllStringSubmatch(metrics, -1) {
			value, _ := strconv.ParseInt(series[1], 10, 64) // the expression admits only digits
			n += value
		}
		return n
	}
	totals["the metrics"] = grouplag.Total{Lag: sum("kafka_consumergroup_lag_sum"), WithoutCommit: sum("millrace_group_records_without_commit")}
	return totals
}
