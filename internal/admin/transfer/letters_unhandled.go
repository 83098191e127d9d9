package transfer

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// Unhandled summarizes the letters of a group that were not resent.
type Unhandled struct {
	Count int64
	// Oldest is the time of the oldest letter, and Topic the topic of its record.
	Oldest time.Time
	Topic  string
}

// Unhandled reads up to maxRecords of a group's own dead-letter topic. With an error, the result has the letters that were read before.
func (q *Queue) Unhandled(ctx context.Context, maxRecords int) (u Unhandled, _ error) {
	resent, err := q.readReceipts(ctx)
	if err != nil {
		return u, err
	}
	tail := scan.Tail{Client: q.client, Topic: q.Topic}
	ranges, err := tail.Ranges(ctx)
	if err != nil {
		return u, err
	}
	read := 0
	err = tail.Read(ctx, ranges, func(part scan.Part) error {
		if read >= maxRecords {
			return fmt.Errorf("%s has more than %d records", q.Topic, maxRecords)
		}
		read += len(part.Records)
		for _, r := range part.Records {
			headers := make([]record.RecordHeader, len(r.Headers))
			for i, h := range r.Headers {
				headers[i] = record.RecordHeader{Key: []byte(h.Key), Value: h.Value}
			}
			l, is := ParseLetter(headers)
			if !is || l.Group != q.Group || resent[receipt{Position{r.Partition, r.Offset}, r.Timestamp.UnixMilli()}] {
				continue
			}
			if u.Count == 0 || r.Timestamp.Before(u.Oldest) {
				u.Oldest, u.Topic = r.Timestamp, l.Topic
			}
			u.Count++
		}
		return nil
	})
	return u, err
}
