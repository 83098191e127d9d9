// Package oldformat converts between the record batches of a log and the message sets of clients from before Kafka 0.11.
//
// Such clients use Produce below version 3 and Fetch below version 4. Only the handlers of these requests convert, so logs and other
// clients are not affected. Both directions keep the codec, and count their memory through codecs.Within.
package oldformat

import (
	"errors"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/codecs"
)

// Up returns one batch with the records of a producer's message set, which must satisfy record.IsOld. The batch overwrites the set, unless
// it is larger. It still needs the validation of its log. Errors carry a kafka.ErrorCode.
func Up(memory *budget.Budget, set []byte) (batch []byte, err error) {
	err = codecs.Within(memory, len(set), func(lease codecs.Lease) error {
		o := record.NewBuilderOptions()
		o.Compressor = lease.Compressor
		var b *record.Builder
		for r, err := range record.SentMessages(set, lease.Decompressor) {
			if err != nil {
				return err
			}
			if b == nil {
				o.Codec = record.Message(set).Codec()
				b = record.NewBuilder(o)
			}
			if b.Len()+len(r.Key)+len(r.Value) > lease.Decompressor.MaxHeldBytes {
				return record.ErrHeld
			}
			b.Append(r)
		}
		if b == nil {
			return kafka.InvalidRecord.Errorf("the request holds no whole message")
		}
		batch = append(set[:0:len(set)], b.Build(nil)...)
		return nil
	})
	return batch, coded(err, kafka.InvalidRecord)
}

// coded gives an error of package record its code. malformed is the code for records that cannot be parsed.
func coded(err error, malformed kafka.ErrorCode) error {
	switch {
	case kafka.CodeOf(err) != kafka.UnknownServerError:
		return err
	case errors.Is(err, record.ErrTooLarge):
		return kafka.MessageTooLarge.Errorf("%v", err)
	case errors.Is(err, record.ErrCorrupt):
		return kafka.CorruptMessage.Errorf("%v", err)
	}
	return malformed.Errorf("%v", err)
}
