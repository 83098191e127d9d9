package sharepartition

import (
	"context"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Letter is a dead letter for the cluster's internal topic. It names a record, and has none of its bytes.
type Letter = wire.DescribeClusterRequestAddedLetters

// LetterStore keeps the dead letters of the groups that name no topic for them. It is safe for concurrent use.
type LetterStore interface {
	// Add returns when the letters are committed. It repeats attempts that fail with a retriable error, for a while.
	Add(ctx context.Context, group string, letters []Letter) error
}

// storeLetters gives records their letters in the internal topic.
func (p *partition) storeLetters(records []DeadLetter) error {
	var letters []Letter
	var batch record.Header // the last one that was read
	topic := p.topicName()
	for _, r := range records {
		if len(letters) == 0 || r.First < batch.BaseOffset || r.First > batch.LastOffset() {
			batch = p.headerAt(r.First)
		}
		for offset := r.First; offset <= r.Last; offset++ {
			letters = append(letters, Letter{Topic: topic, TopicID: p.topic, Partition: p.partition, Offset: offset,
				OriginalMs: batch.MaxTimestamp, Deliveries: r.Deliveries, Rejected: r.Rejected})
		}
	}
	return p.m.o.Letters.Add(p.m.ctx, p.group, letters)
}

// headerAt returns the header of the batch with an offset, from whose timestamp retention counts. If the batch cannot be read at once, the
// header has no timestamp.
func (p *partition) headerAt(offset int64) record.Header {
	unknown := record.Header{BaseOffset: offset, MaxTimestamp: kafka.NoTimestamp}
	s, _, err := p.log.Fetch(offset, 1, false, true, func() {})
	if err != nil || s.Range == nil {
		return unknown
	}
	defer s.Range.Release()
	var bytes [record.HeaderLen]byte
	n, _ := s.Range.ReadAt(bytes[:], 0) // a short header does not parse
	h, err := record.ParseHeader(bytes[:n])
	if err != nil {
		return unknown
	}
	return h
}
