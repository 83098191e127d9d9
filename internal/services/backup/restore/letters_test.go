package restore_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
)

func (s *site) idOf(topic string) kafka.TopicID {
	return kafka.TopicID(must(kadm.NewClient(s.producer()).ListTopics(s.ctx, topic))[topic].ID)
}

// archive gives the group workers letters in the internal topic, for some offsets of the topic jobs.
func (s *site) archive(at ...int64) {
	var letters []transfer.NewLetter
	for _, offset := range at {
		letters = append(letters, transfer.NewLetter{Topic: "jobs", TopicID: s.idOf("jobs"), Offset: offset, Deliveries: 6})
	}
	check(transfer.AddLetters(s.ctx, s.client, "workers", letters))
	check(kafkaerr.Settled(s.ctx, func() error {
		refused, err := groups.Commit(s.ctx, s.admin, &groups.Group{Name: "workers", Type: groups.Share}, offsets.Map{{Topic: "jobs"}: at[len(at)-1] + 1})
		if len(refused) > 0 {
			return refused[0].Err
		}
		return err
	}))
}

// resend returns how many jobs were sent, and the problems.
func (s *site) resend(chosen ...transfer.Position) string {
	client := s.producer()
	w := must(live.NewWriter(live.WriterConfig{Options: client.Opts()}))
	defer w.Close()
	p := must(must(transfer.FindQueue(s.ctx, client, "workers")).Resend(s.ctx, transfer.Return{Writer: w, Chosen: chosen}, nil))
	return fmt.Sprint(p.Written, p.Problems)
}

func TestInternalDeadLettersAreRestoredAndResent(t *testing.T) {
	t.Parallel()
	s, dir := start(t), t.TempDir()
	s.CreateTopic("jobs", 1)
	s.CreateTopic("other", 1)
	s.write(s.client, "jobs", "a b c")
	s.archive(0, 2)
	says(t, s.resend(transfer.Position{}), `^1 \[\]$`)
	b := s.backUp(dir)

	must(s.admin.DeleteTopic(s.ctx, "jobs"))
	says(t, s.restore(b, restore.Request{Topics: []string{"jobs"}, Undelete: true}).Letters, "^0$") // the cluster still has them
	b = s.backUp(dir)
	says(t, s.resend(), `^1 \[\]$`)
	s.has("jobs", "0:a 1:b 2:c 3:a 5:c")

	fresh := start(t)
	for _, q := range []restore.Request{{Without: []restore.Part{restore.Letters}}, {Without: []restore.Part{restore.Groups}}, {Prefix: "p"}} {
		r := must(restore.Prepare(s.ctx, restore.Options{Backup: b, Client: fresh.client, Request: q}))
		r.Close()
		says(t, r.Plan.Letters, "^0$")
	}
	says(t, fresh.restore(b, restore.Request{}).Notes, "the cluster gets 1 dead letter of workers") // it has the topic's former id
	says(t, fresh.resend(), `^1 \[\]$`)
	fresh.has("jobs", "0:a 1:b 2:c 3:a 5:c")
}

func TestALetterBeyondTheRestorePointNamesNoOtherJob(t *testing.T) {
	t.Parallel()
	s, dir := start(t), t.TempDir()
	s.CreateTopic("jobs", 1)
	s.CreateTopic("dlq.jobs", 1, "errors.deadletterqueue.group.enable", "true")
	s.set(configs.Group, "workers", "errors.deadletterqueue.topic.name", "dlq.jobs")
	then := time.Now().Add(-time.Hour)
	write := func(value string) { // an application may give its records any time
		check(s.producer().ProduceSync(s.ctx, &kgo.Record{Topic: "jobs", Value: []byte(value), Timestamp: then}).FirstErr())
	}
	write("a")
	early, _ := newest(s.backUp(dir))
	write("b")
	write("c")
	s.archive(0, 2)
	for _, offset := range []string{"0", "2"} {
		letter := &kgo.Record{Topic: "dlq.jobs", Timestamp: then}
		for key, value := range map[string]string{"group": "workers", "topic": "jobs", "topic.id": s.idOf("jobs").String(), "partition": "0", "offset": offset} {
			letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: "__dlq.errors." + key, Value: []byte(value)})
		}
		check(s.client.ProduceSync(s.ctx, letter).FirstErr())
	}
	must(s.admin.DeleteTopic(s.ctx, "jobs"))
	s.restore(s.backUp(dir), restore.Request{Topics: []string{"jobs"}, At: early.Time})
	write("other")
	says(t, s.resend(), `^1 \[The letter 0/1 stays: 0/2 of jobs is probably not the job`)
	s.has("jobs", "0:a 2:other 3:a")

	says(t, start(t).restore(s.backUp(dir), restore.Request{}).Letters, "^1$")
}
