package restore

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

func TestTooLittleDiskIsRefusedUnlessCompactionMayHelp(t *testing.T) {
	for _, c := range []struct {
		policy           string
		free, copied     int64
		obstacles, notes int
	}{{"delete", 600, 0, 0, 0}, {"delete", 599, 0, 1, 0}, {"delete", 100, 500, 0, 0}, {"compact", 599, 0, 0, 1}, {"delete", -1, 0, 0, 0}} {
		one := &topic{bytes: 900}
		one.Name, one.Replicas, one.Configs = "t", 2, map[string]string{keyCleanup: c.policy}
		r := &Restore{topics: []*topic{one}}
		r.evaluateDisk(&cluster{brokers: 3, topics: map[string]kafka.TopicID{"t": r.idOf("t", one.ID)}},
			[]moves.Dir{{Broker: 1, Free: c.free, Replicas: []moves.Replica{{Topic: "t", Size: c.copied}, {Topic: "other", Size: 999}}}})
		if len(r.Plan.Obstacles) != c.obstacles || len(r.Plan.Notes) != c.notes {
			t.Errorf("%+v: the plan is %+v", c, r.Plan)
		}
	}
}

func TestRetentionGrowsByTheAgeOfThePoint(t *testing.T) {
	r := &Restore{point: &format.Point{Header: format.Header{Time: time.Now().Add(-119 * time.Minute)}}}
	for was, want := range map[string]string{"1000": "7201000", "-1": "-1", "9223372036854775800": "9223372036854775807"} {
		var one topic
		one.Configs = map[string]string{keyRetention: was}
		if got := *one.final(r.growth())[0].Value; got != want {
			t.Errorf("retention.ms of %s becomes %s, want %s", was, got, want)
		}
	}
}

func TestARestoredTopicKeepsTheTimestampLimitOfAnOldKafka(t *testing.T) {
	var old topic
	old.Configs, old.Inherited = map[string]string{}, map[string]string{copyrules.OldTimestampKey: "9223372036854775807"}
	old.renameOldKeys()
	if old.Value("message.timestamp.after.max.ms") != "9223372036854775807" {
		t.Errorf("got %v", old.Configs)
	}
}
