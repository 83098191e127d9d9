package unpack

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// refusalsAreSafe reports whether a decompressor may refuse a batch with a retriable error. Up to franz-go 1.22.5, kgo then returns the
// partition's earlier batches, and fetches the others again. Version 1.22.6 drops the earlier batches, and moves past them. go.mod therefore
// requires 1.22.5, but a program that imports this module can select a later version.
var refusalsAreSafe = keepsBatchesBeforeAnError()

// notNow returns the error for a batch that cannot be decompressed now. If kgo would skip records after a retriable error, it is one
// that a poll returns beside those records.
func notNow(text string) error {
	if !refusalsAreSafe {
		return errors.New(text)
	}
	return fmt.Errorf("%s: %w", text, kerr.ThrottlingQuotaExceeded)
}

// keepsBatchesBeforeAnError lets kgo decode two batches, of which the second cannot be decompressed.
func keepsBatchesBeforeAnError() bool {
	const emptyRecord = "\x0c\x00\x00\x00\x01\x01\x00"
	batch := func(offset int64) []byte {
		b := kmsg.RecordBatch{FirstOffset: offset, Length: int32(record.HeaderLen - 12 + len(emptyRecord)), Magic: 2,
			Attributes: int16(kgo.CodecGzip), NumRecords: 1, Records: []byte(emptyRecord)}
		return b.AppendTo(nil)
	}
	response := kmsg.FetchResponseTopicPartition{RecordBatches: slices.Concat(batch(0), batch(1))}
	fetched, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{DisableCRCValidation: true}, &response, new(firstBatchOnly), nil)
	return fetched.Err == nil && len(fetched.Records) == 1
}

// firstBatchOnly is a decompressor that returns its first input unchanged, and refuses all later ones.
type firstBatchOnly struct{ used bool }

func (d *firstBatchOnly) Decompress(src []byte, _ kgo.CompressionCodecType) ([]byte, error) {
	if d.used {
		return nil, kerr.ThrottlingQuotaExceeded
	}
	d.used = true
	return src, nil
}
