package transfer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// Return has the options of Queue.Resend, which sends dead-letter records back to their original topics.
type Return struct {
	Chosen []Position   // of the dead-letter topic; nil for all
	Again  bool         // also those that were sent back before
	Guess  bool         // also those whose record or topic is uncertain
	Writer *live.Writer // as for NewResender; nil makes a dry run
	// Admit, unless nil, is called for each original topic before anything is read from it. If it returns an error, the letters of that
	// topic are not resent.
	Admit func(topic string) error
	// Limit, unless nil, may narrow the ranges of the dead-letter topic before they are read.
	Limit func(*Selection) error
}

// Resend writes the record of each letter to the end of its partition again, with its headers. It reads the record from its topic.
// If retention has deleted it, the copy in the letter is written.
//
// The receipt is written after the record, so a crash between the two, or a second Resend at the same time, can duplicate the record.
func (q *Queue) Resend(ctx context.Context, how Return, report func(Progress) error) (Progress, error) {
	s, err := q.letters(ctx)
	if err != nil {
		return Progress{}, err
	}
	if how.Limit != nil {
		if err := how.Limit(&s); err != nil {
			return Progress{}, err
		}
	}
	s.Chosen = how.Chosen
	back := &returner{Queue: q, Return: how, sent: make(map[identity]bool), targets: make(map[string]int64)}
	switch {
	case q.Internal():
		back.earlier = s.listed.resent()
		_, err = q.query(ctx, letterQuery{}) // a job must not be sent if the caller may not mark its letter
	case how.Writer == nil:
		back.earlier, err = q.tryReceipts(ctx)
	default:
		back.earlier, err = q.openReceipts(ctx, how.Writer)
	}
	if err != nil {
		return Progress{}, err
	}
	p, err := s.Run(ctx, back, report)
	chosen := slices.Compact(slices.SortedFunc(slices.Values(how.Chosen), comparePositions))
	if err == nil && how.Chosen != nil && p.Matched < int64(len(chosen)) {
		p.mention("Not all chosen records of %s are dead letters of %s.", q.Topic, q.Group)
	}
	return back.conclude(p), err
}

// identity is a hash that is equal for two letters about the same original record. A broker writes a letter twice if the partition's leader
// changes at that moment.
type identity [16]byte

// identify hashes the record that is resent and its original topic. Two letters about one record can differ in their copy and their topic id.
func identify(topic string, id kafka.TopicID, r *scan.Record) identity {
	sum := sha256.New()
	fmt.Fprintf(sum, "%s %v %v %d ", topic, id, positionOf(r), len(r.Key))
	sum.Write(r.Key)
	sum.Write(r.Value)
	return identity(sum.Sum(nil))
}

// job is a record to send back.
type job struct {
	Letter
	identity
	letter receipt
	// twins are the receipts of the other letters that have the same identity.
	twins      []receipt
	evidence   evidence
	key, value []byte // of the copy
}

func (j *job) hasCopy() bool { return j.key != nil || j.value != nil }

// hasFormerID reports whether the letter is about an earlier topic from which a topic was restored.
func (j *job) hasFormerID(topic kafka.TopicID) bool {
	return cursor.Differ(j.topicID, topic) && copyrules.Related(j.topicID, topic)
}

// restoredEnds returns, for each former id in the letters, the offsets below which a topic has that id's records. A restore ends each
// partition with a control record, which is newer than all these letters.
func (b *returner) restoredEnds(ctx context.Context, topic Selection, jobs []*job) (map[kafka.TopicID]offsets.Map, error) {
	newest := map[kafka.TopicID]int64{}
	for _, j := range jobs {
		if j.hasFormerID(kafka.TopicID(topic.Topic.Detail.ID)) {
			newest[j.topicID] = max(newest[j.topicID], j.letter.timestamp)
		}
	}
	spans := map[kafka.TopicPartition]offsets.Span{}
	for _, r := range topic.Ranges {
		spans[kafka.TopicPartition{Topic: topic.Topic.Detail.Topic, Partition: r.Partition}] = offsets.Span{Start: r.From, End: r.To}
	}
	ends := map[kafka.TopicID]offsets.Map{}
	for id, ms := range newest {
		found, err := offsets.Leaders{Client: b.client}.Find(ctx, offsets.Position{Kind: offsets.Time, N: ms + ClockSkew.Milliseconds()}, spans)
		if err != nil {
			return nil, err
		}
		ends[id] = found
	}
	return ends, nil
}

// ClockSkew is how far the clock of a producer may be ahead of the broker's.
const ClockSkew = time.Second

// evidence is how sure it is that a resend would write the job that has died, to its own topic.
type evidence int

const (
	refuted   evidence = iota
	uncertain          // it is sent only as a guess
	confirmed
)

// weigh compares the letter with its topic, and with the record at its offset, which is nil if retention has deleted it. It gives a reason
// unless the job is confirmed.
//
// An id alone decides nothing. A topic with another id can be a restored or linked one, and a log that loses its tail keeps its id and
// uses the offsets again. A restored topic has the records of its former id below the offset restoredTo.
func (j *job) weigh(r *scan.Record, topic kafka.TopicID, restoredTo int64) (_ evidence, why string) {
	const otherID = " is in a topic that was created again, or is a copy: its id is not the letter's"
	at := fmt.Sprintf("%v of %s", j.Origin(), j.Topic)
	restored := j.hasFormerID(topic) && j.Offset < restoredTo
	replaced := cursor.Differ(j.topicID, topic) && !restored
	switch {
	case r == nil && !j.hasCopy():
		return refuted, fmt.Sprintf("%s has deleted its record %v, and the letter has no copy", j.Topic, j.Origin())
	case r == nil && replaced:
		return uncertain, at + otherID
	case r == nil:
		return confirmed, ""
	}
	same := restored || j.topicID == topic && topic != kafka.TopicID{}
	ahead := time.UnixMilli(r.Timestamp).Sub(time.UnixMilli(j.letter.timestamp))
	newer := func(cause string) string {
		return fmt.Sprintf("%s is %v newer than the letter, so %s, or the producer's clock is ahead", at, ahead, cause)
	}
	switch {
	case j.hasCopy() && !(bytes.Equal(j.key, r.Key) && bytes.Equal(j.value, r.Value)):
		return refuted, at + " is another record now"
	case replaced && j.hasFormerID(topic) && !j.hasCopy() && ahead <= ClockSkew:
		return uncertain, at + " is probably not the job, because the topic was restored to an earlier offset"
	case replaced && (!j.hasCopy() || ahead > ClockSkew):
		return refuted, at + otherID
	case j.hasCopy(), same && ahead <= ClockSkew:
		return confirmed, ""
	case same:
		return uncertain, newer("the partition has lost records")
	case ahead > ClockSkew:
		return refuted, newer("the topic was created again")
	}
	return uncertain, at + " may be another record, since the letter has neither a copy nor the topic's id"
}

// returner is the sink of letters. It collects those of one round of fetches, and then sends their records.
type returner struct {
	*Queue
	Return
	earlier map[receipt]bool
	sent    map[identity]bool // in this run

	waiting  []*job
	receipts []receipt // to be written

	targets       map[string]int64 // how many records each topic has got
	copies, twins int64
	guesses       int64 // uncertain jobs
	outcome       Progress
}

// Write implements Sink.
func (b *returner) Write(_ context.Context, r *scan.Record) error {
	if b.earlier[receiptOf(r)] && !b.Again {
		b.outcome.Skipped++
		return nil
	}
	l, _ := ParseLetter(r.Headers)
	b.waiting = append(b.waiting, &job{Letter: l, letter: receiptOf(r), key: bytes.Clone(r.Key), value: bytes.Clone(r.Value)})
	return nil
}

// Flush implements Sink.
func (b *returner) Flush(ctx context.Context) (err error) {
	byTopic := make(map[string][]*job)
	for _, j := range b.waiting {
		byTopic[j.Topic] = append(byTopic[j.Topic], j)
	}
	b.waiting = nil
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		if err = b.sendTo(ctx, topic, byTopic[topic]); err != nil {
			break
		}
	}
	if b.Writer != nil && len(b.receipts) > 0 {
		if failed := b.writeReceipts(ctx, b.Writer, b.receipts); failed != nil {
			b.outcome.mention("A repeat would double up to %s.", amount.Of(int64(len(b.receipts)), "job"))
			err = failed
		}
	}
	b.receipts = nil
	return err
}

// Written implements Sink.
func (b *returner) Written() int64 { return b.outcome.Written }

// refusal returns why no job goes to a topic, or nil.
func (b *returner) refusal(ctx context.Context, topic string) error {
	if b.Admit != nil {
		if err := b.Admit(topic); err != nil {
			return err
		}
	}
	policy, err := topics.PolicyOf(ctx, b.client, topic)
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return fmt.Errorf("there is no topic %s", topic)
	case err != nil:
		return fmt.Errorf("%s may be compacted, and reading its settings (DESCRIBE_CONFIGS) has failed: %w", topic, err)
	case policy.Compacted():
		return fmt.Errorf("%s is compacted, so an old record would replace the newer value of its key", topic)
	}
	return policy.CheckWrite()
}

// sendTo sends the jobs of one topic.
func (b *returner) sendTo(ctx context.Context, topic string, jobs []*job) error {
	if err := b.refusal(ctx, topic); err != nil {
		b.outcome.mention("Letters stay: %s.", strings.TrimSuffix(err.Error(), "."))
		return nil
	}
	origin, err := selectAll(ctx, b.client, topic)
	if err == nil && b.Writer == nil {
		err = b.mayWrite(ctx, topic)
	}
	if err != nil {
		return err
	}
	slices.SortFunc(jobs, func(x, y *job) int {
		return cmp.Or(comparePositions(x.Origin(), y.Origin()), comparePositions(x.letter.Position, y.letter.Position))
	})
	id := kafka.TopicID(origin.Topic.Detail.ID)
	starts := make(map[int32]int64)
	for _, r := range origin.Ranges {
		starts[r.Partition] = r.From
	}
	restored, err := b.restoredEnds(ctx, origin, jobs)
	if err != nil {
		return err
	}
	var underWay []*job // in the order of the resender's calls of Write
	out := &Resender{writer: b.Writer, topic: topic, samePartition: true}
	out.stored = func(number int64) { b.arrived(underWay[number], starts) }
	first := make(map[identity]*job)
	send := func(j *job, r *scan.Record) error {
		var why string
		j.evidence, why = j.weigh(r, id, restored[j.topicID][kafka.TopicPartition{Topic: topic, Partition: j.Partition}])
		from := id
		if r == nil {
			from = cmp.Or(j.topicID, id)
			r = &scan.Record{Record: record.Record{Offset: j.Offset, Key: j.key, Value: j.value}, Partition: j.Partition}
		}
		j.identity = identify(topic, from, r)
		switch {
		case j.evidence == refuted:
			b.outcome.mention("The letter %v stays: %s.", j.letter.Position, why)
		case j.evidence == uncertain && !b.Guess:
			b.outcome.mention("The letter %v stays: %s. If it is the right job for this topic, "+
				"`millrace group resend` sends it with `--guess --record %[1]v`.", j.letter.Position, why)
		case b.sent[j.identity]:
			b.twins++
			b.receipts = append(b.receipts, j.letter)
		case first[j.identity] != nil:
			first[j.identity].twins = append(first[j.identity].twins, j.letter)
		default:
			first[j.identity] = j
			underWay = append(underWay, j)
			return out.Write(ctx, r)
		}
		return nil
	}
	unread := make(map[Position][]*job)
	origin.Chosen = []Position{}
	for _, j := range jobs {
		if j.Offset >= starts[j.Partition] {
			origin.Chosen = append(origin.Chosen, j.Origin())
			unread[j.Origin()] = append(unread[j.Origin()], j)
		} else if err := send(j, nil); err != nil {
			return err
		}
	}
	read, err := origin.Run(ctx, Each(func(r *scan.Record) error {
		for _, j := range unread[positionOf(r)] {
			if err := send(j, r); err != nil {
				return err
			}
		}
		return nil
	}), nil)
	for _, text := range read.Problems {
		b.outcome.mention("%s", text)
	}
	if err != nil {
		return err
	}
	return out.Flush(ctx)
}

// arrived counts a job that its topic has acknowledged.
func (b *returner) arrived(j *job, starts map[int32]int64) {
	b.sent[j.identity] = true
	b.receipts = append(append(b.receipts, j.letter), j.twins...)
	b.twins += int64(len(j.twins))
	b.targets[j.Topic]++
	b.outcome.Written++
	if j.Offset < starts[j.Partition] {
		b.copies++
	}
	if j.evidence == uncertain {
		b.guesses++
	}
}

// conclude adds what has become of the letters to the progress of reading them.
func (b *returner) conclude(p Progress) Progress {
	p.Skipped = b.outcome.Skipped
	for _, text := range b.outcome.Problems {
		p.mention("%s", text)
	}
	for _, topic := range slices.Sorted(maps.Keys(b.targets)) {
		p.Notes = append(p.Notes, fmt.Sprintf("Every group that reads %s gets %s again.", topic, amount.Of(b.targets[topic], "record")))
	}
	if b.copies > 0 {
		p.Notes = append(p.Notes, fmt.Sprintf("Retention has deleted %s; the copies in the letters have no headers.",
			amount.Of(b.copies, "original")))
	}
	if b.guesses > 0 {
		p.Notes = append(p.Notes, fmt.Sprintf("The result has %s on a guess. "+
			"In a topic that was created again or has lost records, a guess can be an unrelated record.", amount.Of(b.guesses, "job")))
	}
	if b.twins > 0 {
		p.Notes = append(p.Notes, fmt.Sprintf("The queue has %s of the same jobs; each job counts once.", amount.Of(b.twins, "more letter")))
	}
	return p
}
