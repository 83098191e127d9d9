package view

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// stepHeader marks a record as one of a stored view. Its value is the shard, a slash, and the step of the checkpoint that was committed with it.
const stepHeader = "millrace.view.step"

func stepText(shard int, step int64) []byte { return fmt.Appendf(nil, "%d/%d", shard, step) }

func parseStep(text string) (shard int, step int64, valid bool) {
	before, after, _ := strings.Cut(text, "/")
	shard, errShard := strconv.Atoi(before)
	step, errStep := strconv.ParseInt(after, 10, 64)
	return shard, step, errShard == nil && errStep == nil
}

// stepOf reports false for a record that no stored view has written.
func stepOf(r *kgo.Record) (shard int, step int64, has bool) {
	for _, h := range r.Headers {
		if h.Key == stepHeader {
			return parseStep(string(h.Value))
		}
	}
	return 0, 0, false
}

func (t *task) recordOf(c change) connect.Record {
	r := connect.Record{Topic: t.Name, Headers: t.headers}
	if len(t.Key) > 0 {
		r.Key = t.key.datum(c.key)
	}
	if c.value != "" {
		r.Value = t.value.datum(c.value)
	}
	return r
}

func (t *task) encode(ctx context.Context, c change) (*kgo.Record, error) {
	r, encoded := t.recordOf(c), new(kgo.Record)
	return encoded, t.worker.Encode(ctx, &r, encoded)
}

// limitOf returns the max.message.bytes of a topic.
func limitOf(ctx context.Context, client *kgo.Client, topic string) int32 {
	return cmp.Or(live.Limit(ctx, client, topic), live.UsualLimit)
}

// largeRow is the error of a row that the view's topic would refuse.
type largeRow struct {
	record *kgo.Record
	limit  int32
}

func (l *largeRow) Error() string {
	return fmt.Sprintf("a row has %s, which is more than the max.message.bytes of %s (%d); raise that with "+
		"`millrace topic alter %[2]s --config max.message.bytes=BYTES`, or shorten the row in the query",
		amount.Bytes(int64(len(l.record.Key)+len(l.record.Value))), l.record.Topic, l.limit)
}

// recordOverhead is at least what a batch and the headers add to a record, in bytes.
const recordOverhead = 256

// tooLarge returns nil if a topic with this max.message.bytes takes the record of a change. It encodes only a change that may be too large.
func (t *task) tooLarge(ctx context.Context, c change, limit int32) (*largeRow, error) {
	const escaped, columnSchema = 6, 512 // bytes at most for each byte of a text, and for a column in the schemas of the key and of the value
	if escaped*(len(c.key)+len(c.value))+columnSchema*(len(t.Columns)+len(t.Key)+1) <= int(limit) {
		return nil, nil
	}
	r, err := t.encode(ctx, c)
	if err != nil || len(r.Key)+len(r.Value)+recordOverhead <= int(limit) {
		return nil, err
	}
	return &largeRow{r, limit}, nil
}
