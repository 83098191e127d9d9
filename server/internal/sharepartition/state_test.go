package sharepartition

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

var update = flag.Bool("update", false, "rewrite the transcripts with the current output")

// TestTranscripts runs testdata/*.txt: commands, "----", and the expected output of the last command up to the next empty line.
//
//	group start=10 [limit=5] [locks=2000] [dlq]     start a group at an offset, with locks of 30 seconds
//	backoff 1s 1m                                   set the retry delay and its maximum
//	log 10-19 20-24 30-39x                          set the record batches of the log; x is for an aborted transaction
//	fetch a 5 [exact] [size=5]                      member a acquires that many records, in batches of about that size
//	ack a 10-14=accept 15-17=accept,reject,gap      member a acknowledges records
//	disconnect a                                    release the records of member a
//	undo a 10-14*1                                  the response did not reach member a
//	wait 30s                                        let time pass
//	write, written, failed                          start a write, and end it
//	dlq, archive 10-14                              list the records for the dead-letter queue, and archive them after the write to it
//	logstart 15                                     the log was truncated at its start
//	restore                                         another leader reads the stored state
func TestTranscripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no transcripts: %v", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var out strings.Builder
			b := &board{t: t}
			for block := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
				head, want, _ := strings.Cut(block+"\n", "----\n")
				got := ""
				for line := range strings.Lines(head) {
					if !strings.HasPrefix(line, "#") {
						got = b.run(strings.Fields(line))
					}
				}
				if got != want && !*update {
					t.Errorf("%s%s; want\n%s", head, got, want)
				}
				fmt.Fprintf(&out, "%s----\n%s\n", head, got)
			}
			if *update {
				if err := os.WriteFile(file, []byte(strings.TrimSuffix(out.String(), "\n")), 0o644); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// board has the objects that the commands of a transcript change.
type board struct {
	t        *testing.T
	settings Settings
	state    *State
	log      []Batch
	now      time.Duration
	stored   wire.WriteShareGroupStateRequestPartitions // by the last write
}

var statusNames = [...]string{"available", "acquired", "acknowledged", "archiving", "archived"}

var ackNames = map[string]int8{"gap": ackGap, "accept": ackAccept, "release": ackRelease, "reject": ackReject, "renew": ackRenew}

func (b *board) number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		b.t.Fatal(err)
	}
	return n
}

func (b *board) duration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil {
		b.t.Fatal(err)
	}
	return d
}

// span parses first-last, or one offset.
func (b *board) span(text string) (first, last int64) {
	from, to, both := strings.Cut(text, "-")
	if !both {
		to = from
	}
	return b.number(from), b.number(to)
}

func (b *board) run(words []string) (out string) {
	options := map[string]string{}
	for _, w := range words {
		key, value, _ := strings.Cut(w, "=")
		options[key] = value
	}
	option := func(key string, otherwise int64) int64 {
		if text := options[key]; text != "" {
			return b.number(text)
		}
		return otherwise
	}
	switch words[0] {
	case "group":
		b.settings = Settings{LockDuration: 30 * time.Second, DeliveryLimit: int16(option("limit", 5)), RecordLocks: int(option("locks", 2000)), Renew: true}
		_, b.settings.DeadLetterQueue = options["dlq"]
		b.state = New(option("start", 0))
	case "backoff":
		b.settings.Backoff, b.settings.BackoffMax = b.duration(words[1]), b.duration(words[2])
		if !b.settings.delays() {
			b.state.Free()
		}
	case "log":
		b.log = nil
		for _, w := range words[1:] {
			first, last := b.span(strings.TrimSuffix(w, "x"))
			b.log = append(b.log, Batch{first, last, strings.HasSuffix(w, "x")})
		}
		return ""
	case "fetch":
		_, exact := options["exact"]
		l := Limits{Member: words[1], Records: int(b.number(words[2])), Exact: exact, BatchSize: int(option("size", 500))}
		from, last, ok := b.state.NextFetch(l.Records, &b.settings)
		if !ok {
			out = "no record can be acquired\n"
			break
		}
		out = fmt.Sprintf("read %d-%d\n", from, last)
		for _, a := range b.state.Acquire(&l, from, readFrom(b.log, from, last), &b.settings, b.now) {
			out += fmt.Sprintf("acquired %d-%d, delivery %d\n", a.FirstOffset, a.LastOffset, a.DeliveryCount)
		}
	case "ack":
		var acks []Acknowledgement
		for _, w := range words[2:] {
			span, kinds, _ := strings.Cut(w, "=")
			a := Acknowledgement{}
			a.First, a.Last = b.span(span)
			for kind := range strings.SplitSeq(kinds, ",") {
				a.Types = append(a.Types, ackNames[kind])
			}
			acks = append(acks, a)
		}
		if _, err := b.state.Acknowledge(words[1], acks, &b.settings, b.now); err != nil {
			out = fmt.Sprintf("%s: %v\n", kafka.CodeOf(err), err)
		}
	case "disconnect":
		b.state.Release(words[1], &b.settings)
	case "undo":
		span, count, _ := strings.Cut(words[2], "*")
		first, last := b.span(span)
		b.state.Undo(words[1], []Acquired{{FirstOffset: first, LastOffset: last, DeliveryCount: int16(b.number(count))}})
	case "wait":
		b.now += b.duration(words[1])
		b.state.Expire(&b.settings, b.now)
	case "write":
		b.stored = wire.WriteShareGroupStateRequestPartitions{}
		if !b.state.Write(&b.stored) {
			return "nothing to write\n"
		}
		out = fmt.Sprintf("start offset %d, delivery complete count %d\n", b.stored.StartOffset, b.stored.DeliveryCompleteCount)
		for _, s := range b.stored.StateBatches {
			out += fmt.Sprintf("%d-%d %s*%d\n", s.FirstOffset, s.LastOffset, statusNames[s.DeliveryState], s.DeliveryCount)
		}
		return out
	case "written", "failed":
		b.state.Written(words[0] == "written", &b.settings, b.now)
	case "dlq":
		for _, r := range b.state.DeadLetters() {
			out += fmt.Sprintf("%d-%d, deliveries: %d, rejected: %v\n", r.First, r.Last, r.Deliveries, r.Rejected)
		}
	case "archive":
		b.state.Archive(b.span(words[1]))
	case "logstart":
		b.state.SetLogStart(b.number(words[1]))
	case "restore":
		var batches []wire.ReadShareGroupStateResponseStateBatches
		for _, s := range b.stored.StateBatches {
			batches = append(batches, wire.ReadShareGroupStateResponseStateBatches(s))
		}
		state, err := Restore(b.stored.StartOffset, batches, &b.settings)
		if err != nil {
			return err.Error() + "\n"
		}
		b.state = state
		state.Resume(nil, &b.settings, b.now, b.now)
	default:
		b.t.Fatalf("unknown command %q", words)
	}
	return out + b.state.String() + "\n"
}

// readFrom returns the batches that a read of the log returns: from the one that contains the offset from, up to the one that contains last.
func readFrom(log []Batch, from, last int64) (batches []Batch) {
	for _, b := range log {
		if b.Last >= from && (len(batches) == 0 || batches[len(batches)-1].Last < last) {
			batches = append(batches, b)
		}
	}
	return batches
}

// String lists the runs with status, member, delivery count, and the status after the pending acknowledgement.
func (s *State) String() string {
	text := fmt.Sprintf("%d..%d", s.start, s.next)
	for _, r := range s.runs {
		text += fmt.Sprintf(" | %d-%d %s", r.first, r.last, statusNames[r.status])
		if r.member != "" {
			text += " by " + r.member
		}
		if r.count > 0 {
			text += fmt.Sprintf("*%d", r.count)
		}
		if r.waits() {
			text += " due at " + r.until.String()
		}
		if r.pending {
			text += " ▸ " + statusNames[r.next]
		}
	}
	return text
}

// A record at the delivery limit is archived when its lock expires, and only the start offset says so. If that write fails, it is repeated,
// and the partition stays in memory until then.
func TestAFailedWriteOfTheStartOffsetIsRepeated(t *testing.T) {
	b := &board{t: t}
	for _, command := range []string{"group limit=1", "log 0-9", "fetch a 10", "write", "written", "wait 31s", "write", "failed"} {
		b.run(strings.Fields(command))
	}
	if b.state.Idle() {
		t.Error("the state is idle although its start offset is not stored")
	}
	b.state.Overdue()
	if got := b.run([]string{"write"}); !strings.HasPrefix(got, "start offset 10,") {
		t.Fatalf("the repeated write: %s", got)
	}
	if b.run([]string{"written"}); !b.state.Idle() {
		t.Error("the state is stored, but not idle")
	}
}
