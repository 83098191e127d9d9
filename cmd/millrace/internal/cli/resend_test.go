package cli_test

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

// tells runs a command that ends with a code, and prints the texts on stdout or stderr.
func (s *shell) tells(code int, line string, texts ...string) {
	s.t.Helper()
	got, stdout, stderr := s.try("", strings.Fields(line)...)
	for _, text := range texts {
		if got != code || !strings.Contains(stdout+stderr, text) {
			s.t.Errorf("%s: code %d, want %d with %q:\n%s%s", line, got, code, text, stdout, stderr)
		}
	}
}

func TestResendAndExportChooseRecords(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("orders", 2)
	s.cluster.CreateTopic("twin", 2)
	s.tells(2, "resend orders twin --partition=", "--partition is empty")
	s.tells(2, "resend orders twin --count=0", "--count is 0")
	s.cluster.CreateTopic("small", 1, "max.message.bytes", "200")
	s.run(`007:{"n":1}`+"\n"+`b:{"n":2}`+"\n"+`c:{"n":"x"}`+"\n", "produce", "orders", "-p", "1", "-K", ":", "-H", "h=v")
	aborting := s.cluster.Client(kgo.TransactionalID("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := aborting.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := aborting.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(`{"n":9}`)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := aborting.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}

	s.is(s.run("", "resend", "orders", "twin", "--dry-run"), "Would send 3 records to twin.\n")
	s.tells(0, "resend orders twin --dry-run --isolation read_uncommitted -o json", `"written":4,"dryRun":true,"complete":true`)
	s.is(s.run("", "consume", "twin"), "")
	s.tells(3, "resend orders twin --where n>1", "Sent 1 record to twin.", "incomplete: Records for which the condition cannot be computed")
	s.tells(3, "resend orders twin --record 1/0,0/0,5/0", "Sent 1 record", "has no record 0/0", "has no record 5/0")
	s.tells(0, "resend orders twin --from 1 --count 1", "Sent 1 record")
	s.is(s.run("", "consume", "twin", "-F", `%p %k %h\n`), "1 b h=v\n1 007 h=v\n1 b h=v\n")
	s.tells(0, "resend twin twin", "Sent 3 records to twin.")

	s.fails(1, `no topic "twim"`, "", "resend", "orders", "twim", "--dry-run")
	s.fails(2, "--record is empty", "", "resend", "orders", "twin", "--record", "")
	s.fails(2, "--where: ", "", "resend", "orders", "twin", "--where", "")
	for _, line := range []string{"resend orders twin", "export orders", "capture copy orders", "capture verify orders --repair"} {
		s.fails(2, "join the conditions with AND", "", strings.Fields(line+" --where a=1 --where b=2")...)
	}
	s.fails(2, "PARTITION/OFFSET", "", "export", "orders", "--record", "7")
	s.run(strings.Repeat("x", 300), "produce", "twin", "-p", "1")
	s.tells(1, "resend twin small --from -1", "Sent 0 records", "1/6 is too large for max.message.bytes of small")

	s.tells(0, "export orders -o csv --to 1", "partition,offset,time,key,value,headers\n1,0,20",
		`Z,'007,"{""n"":1}","[{""key"":""h"",""value"":""v""}]"`+"\n")
	s.tells(0, "export orders -o csv --record 1/0 --where n=2", "partition,offset,time,key,value,headers\nNo record of orders")
	s.matches(s.run("", "export", "orders", "-o", "csv", "--isolation", "read_uncommitted", "--record", "0/0"), `^.*,headers,committed\n0,0,.*,false\n$`)
	s.matches(s.run("", "export", "orders", "-o", "csv", "--isolation", "read_uncommitted", "--record", "1/0"), `^.*,headers,committed\n1,0,.*,true\n$`)
}

// reject has a share group give up the records of jobs that begin with "bad", until the queue has so many letters.
func (s *shell) reject(letters int) {
	s.t.Helper()
	worker := s.cluster.Client(kgo.ShareGroup("w"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(50*time.Millisecond))
	defer worker.Close()
	testrun.Await(s.t, time.Minute, "the dead letters", func() bool {
		polling, cancel := context.WithTimeout(s.t.Context(), 100*time.Millisecond)
		defer cancel()
		worker.PollFetches(polling).EachRecord(func(r *kgo.Record) {
			if strings.HasPrefix(string(r.Value), "bad") {
				r.Ack(kgo.AckReject)
			}
		})
		return len(s.stored("dlq.jobs")) >= letters
	})
}

func TestDeadLettersGoBackOnce(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("jobs", 2)
	s.cluster.CreateTopic("dlq.jobs", 1, "errors.deadletterqueue.group.enable", "true", "max.message.bytes", "2000")
	s.fails(1, "it has no errors.deadletterqueue.topic.name", "", "group", "resend", "w")
	s.run("", "config", "set", "group", "w", "share.auto.offset.reset=earliest", "errors.deadletterqueue.topic.name=dlq.jobs",
		"errors.deadletterqueue.copy.record.enable=true")
	s.agree()
	var jobs []*kgo.Record
	for i, value := range []string{"bad 0", "good", "bad " + strings.Repeat("x", 3000), "bad \xff"} {
		headers := []kgo.RecordHeader{{Key: "trace", Value: []byte{0, byte(i)}}, {Key: "none"}}
		jobs = append(jobs, &kgo.Record{Topic: "jobs", Partition: 1, Key: []byte("k"), Value: []byte(value), Headers: headers})
	}
	jobs[3].Timestamp = time.Now().Add(10 * time.Minute) // the copy in its letter outweighs the time
	s.write(jobs...)
	s.reject(3)
	s.tells(0, "consume dlq.jobs -F %h", "__dlq.errors.copy.omitted=Its 3005 bytes are too large")
	s.tells(0, "group describe w", "DLQ         dlq.jobs")
	s.tells(0, "group dead-letters w", "jobs   1/3", "dead   Offset rejected by client.")
	letters := s.stored("dlq.jobs")
	s.write(&kgo.Record{Topic: "dlq.jobs", Key: letters[2].Key, Value: letters[2].Value, Headers: letters[2].Headers}) // after a failover

	s.tells(0, "group resend w --dry-run", "Would send 3 jobs back.", "1 more letter of the same jobs")
	s.tells(0, "group resend w --record 0/0", "Sent 1 job back.", "Every group that reads jobs gets 1 record again.")
	pages := s.console(console.Config{})
	if listed := pages.do("GET", "/api/groups/w/dead-letters", nil, nil); !strings.Contains(listed, `"dead":3,"resent":1`) {
		t.Errorf("the console lists %s", listed)
	}
	pages.transfer("/api/groups/w/resend", object{})
	s.tells(0, "group resend w", "Sent 0 jobs back.", "Left out 4 letters sent back before")
	s.is(s.run("", "group", "dead-letters", "w", "-o", "json"), "")
	back := s.stored("jobs")[len(jobs):]
	for i, want := range []*kgo.Record{jobs[0], jobs[2], jobs[3]} {
		if len(back) != 3 || back[i].Partition != 1 || !reflect.DeepEqual(contentOf(back[i]), contentOf(want)) {
			t.Fatalf("%d jobs came back; job %d is not %.50q", len(back), i, contentOf(want))
		}
	}

	var first kadm.Offsets
	first.AddOffset("jobs", 1, 3, -1)
	if _, err := kadm.NewClient(s.cluster.Client()).DeleteRecords(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	s.tells(3, "group resend w --again", "Sent 2 jobs back.", "Retention has deleted 1 original",
		"has deleted its record 1/2, and the letter has no copy")

	s.run("", "topic", "delete", "jobs")
	s.tells(3, "group resend w --again", "Sent 0 jobs back.", "there is no topic jobs")
	s.cluster.CreateTopic("jobs", 2)
	for i := range jobs {
		s.write(&kgo.Record{Topic: "jobs", Partition: 1, Value: fmt.Append(nil, i), Timestamp: time.Now().Add(-10 * time.Minute)})
	}
	s.tells(3, "group resend w --again --guess", "Sent 0 jobs back.", "1/0 of jobs is another record now", "its id is not the letter's")
	for ahead, want := range map[time.Duration]string{-time.Hour: "Would send 1 job back.", 10 * time.Minute: "Would send 0 jobs back."} {
		s.run("", "topic", "delete", "jobs")
		s.cluster.CreateTopic("jobs", 2)
		s.write(&kgo.Record{Topic: "jobs", Partition: 1, Key: jobs[0].Key, Value: jobs[0].Value, Timestamp: time.Now().Add(ahead)})
		s.tells(3, "group resend w --again --dry-run", want) // a restored record, or a new one that looks the same
	}
	s.tells(0, "config set topic jobs cleanup.policy=compact", "Altered")
	s.agree()
	s.tells(3, "group resend w --again", "Sent 0 jobs back.", "jobs is compacted")
}

// newQueueShell has the topic jobs, and the group w with the dead-letter topic dlq.jobs.
func newQueueShell(t *testing.T, options ...kafkatest.Option) *shell {
	s := newShell(t, options...)
	s.cluster.CreateTopic("jobs", 1)
	s.cluster.CreateTopic("dlq.jobs", 1, "errors.deadletterqueue.group.enable", "true")
	s.run("", "config", "set", "group", "w", "errors.deadletterqueue.topic.name=dlq.jobs")
	s.agree()
	return s
}

// letterOf returns a letter without a copy for a record of jobs. It lacks the id if that is zero.
func letterOf(offset int, id kafka.TopicID, at time.Time) *kgo.Record {
	headers := map[string]string{"group": "w", "topic": "jobs", "partition": "0", "offset": fmt.Sprint(offset)}
	if id != (kafka.TopicID{}) {
		headers["topic.id"] = id.String()
	}
	r := &kgo.Record{Topic: "dlq.jobs", Timestamp: at}
	for key, value := range headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: "__dlq.errors." + key, Value: []byte(value)})
	}
	return r
}

func TestAResendAndItsDryRunNeedTheSameRights(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		topic, rights, cleanup, says string
		code                         int
	}{
		{"jobs", "read,write", "compact", "jobs may be compacted", 3},
		{"jobs", "read,describe-configs", "delete", "to jobs:", 1},
		{"dlq.jobs.receipts", "read", "delete", "dlq.jobs.receipts", 1},
	} {
		s := newQueueShell(t, kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
			kafkatest.Property("allow.everyone.if.no.acl.found", "true"))
		s.cluster.CreateTopic("dlq.jobs.receipts", 1)
		s.run("", "config", "set", "topic", "jobs", "cleanup.policy="+c.cleanup)
		letter := letterOf(0, kafka.TopicID{}, time.Now())
		letter.Key, letter.Value = []byte("k"), []byte("old")
		s.write(letter, &kgo.Record{Topic: "jobs", Key: letter.Key, Value: letter.Value})
		s.run("", "acl", "allow", "*", c.rights, "topic:"+c.topic)
		s.agree()
		s.tells(c.code, "group resend w --dry-run", "Would send 0 jobs back.", c.says)
		s.tells(c.code, "group resend w --guess", "Sent 0 jobs back.", c.says)
		if stored := len(s.stored("jobs")); stored != 1 {
			t.Errorf("%+v: jobs has %d records", c, stored)
		}
	}
}

func TestALetterStaysWithoutItsOffsetOrTopic(t *testing.T) {
	t.Parallel()
	s := newQueueShell(t)
	letter := letterOf(5, kafka.TopicID{}, time.Now())
	letter.Value = []byte("copy")
	s.write(letter)
	s.tells(3, "group resend w --guess", "Sent 0 jobs back.", "jobs has no record 0/5")
	s.run("", "topic", "delete", "jobs", "--yes")
	s.agree()
	s.tells(3, "group resend w", "Sent 0 jobs back.", "there is no topic jobs")
}

func TestTheConsoleGuessesOnlyIfAsked(t *testing.T) {
	t.Parallel()
	s, now := newQueueShell(t), time.Now()
	detail, err := scan.Describe(t.Context(), s.cluster.Client(), "jobs")
	if err != nil {
		t.Fatal(err)
	}
	s.write(letterOf(0, kafka.TopicID{}, now), &kgo.Record{Topic: "jobs", Value: []byte("no id"), Timestamp: now},
		letterOf(1, kafka.TopicID(detail.ID), now), &kgo.Record{Topic: "jobs", Value: []byte("ahead"), Timestamp: now.Add(time.Minute)})
	pages := s.console(console.Config{})
	for _, c := range []struct {
		ask    object
		says   string
		stored int
	}{
		{object{}, "--guess", 2},
		{object{"guess": true, "dryRun": true}, "2 jobs on a guess", 2},
		{object{"guess": true}, "2 jobs on a guess", 4},
		{object{"guess": true}, `"skipped":2`, 4},
	} {
		var view struct{ ID, State string }
		last := pages.do("POST", "/api/groups/w/resend", c.ask, &view)
		testrun.Await(t, time.Minute, "the end of the resend", func() bool {
			last = pages.do("GET", "/api/transfers/"+view.ID, nil, &view)
			return view.State != "running"
		})
		if stored := len(s.stored("jobs")); stored != c.stored || !strings.Contains(last, c.says) {
			t.Errorf("%v leaves %d records, and ends with %s", c.ask, stored, last)
		}
	}
}

func TestALetterWithoutCopyAndIDNeedsGuess(t *testing.T) {
	t.Parallel()
	s, now := newQueueShell(t), time.Now()
	letter := func(at time.Time) *kgo.Record { return letterOf(0, kafka.TopicID{}, at) }
	s.write(letter(now.Add(-2*time.Second)), &kgo.Record{Topic: "jobs", Value: []byte("new"), Timestamp: now})
	s.tells(3, "group resend w", "Sent 0 jobs back.", "The letter 0/0 stays", "2s newer than the letter")
	s.write(letter(now), letter(now))
	s.tells(3, "group resend w", "Sent 0 jobs back.", "neither a copy nor the topic's id", "--guess")
	s.tells(3, "group resend w --guess", "Sent 1 job back.", "The letter 0/0 stays", "1 more letter", "1 job on a guess")
	s.tells(3, "group resend w", "Sent 0 jobs back.", "Left out 2 letters")
}

func TestWhichLettersAreOfOneJob(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s, now := newQueueShell(t), time.Now()
	detail, err := scan.Describe(t.Context(), s.cluster.Client(), "jobs")
	if err != nil {
		t.Fatal(err)
	}
	own, former, none, value := kafka.TopicID(detail.ID), kafka.TopicID{1}, kafka.TopicID{}, []byte("job")
	const deleted, kept = 0, 1
	s.write(&kgo.Record{Topic: "jobs", Value: value, Timestamp: now}, &kgo.Record{Topic: "jobs", Value: value, Timestamp: now})
	s.run("", "topic", "trim", "jobs", "--before", "1", "--yes")
	for i, c := range []struct {
		name   string
		offset int
		id     kafka.TopicID // of the second letter; the first has the topic's own, and a copy
		copied []byte
		jobs   int
	}{
		{"one lacks the copy", kept, own, nil, 1},
		{"one lacks the id", kept, none, value, 1},
		{"a restored topic", kept, former, value, 1},
		{"equal letters of a deleted record", deleted, own, value, 1},
		{"one of a deleted record lacks the id", deleted, none, value, 1},
		{"an offset that was used again", deleted, own, []byte("other"), 2},
		{"a topic that was created again", deleted, former, value, 2},
	} {
		first, second := letterOf(c.offset, own, now), letterOf(c.offset, c.id, now)
		first.Value, second.Value = value, c.copied
		s.write(first, second)
		before := len(s.stored("jobs"))
		s.tells(0, "group resend w --guess", "Sent ")
		s.tells(0, "group resend w --guess", fmt.Sprintf("Left out %d letters", 2*(i+1)))
		if sent := len(s.stored("jobs")) - before; sent != c.jobs {
			t.Errorf("%s: %d jobs came back, want %d", c.name, sent, c.jobs)
		}
	}
}
