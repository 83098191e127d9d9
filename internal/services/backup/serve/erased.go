package serve

import (
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/admin/erasure"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// Omit sets the keys whose values the view does not show. It may be called while the view is served.
func (v *View) Omit(erased format.Erased) { v.erased.Store(&erased) }

// withoutErased returns a batch as compaction would leave it after the erasures. All other records keep their offsets.
func (f *fetch) withoutErased(p *partition, b batch) (batch, error) {
	var keys *format.ErasedKeys
	if erased := f.view.erased.Load(); erased != nil {
		keys = (*erased)[p.Copy]
	}
	if keys == nil || b.Magic >= 2 && (b.BaseOffset >= keys.End || b.bytes.Control()) {
		return b, nil
	}
	thinned, err := f.thin(b.bytes, keys)
	if err != nil {
		return b, fmt.Errorf("the batch at offset %d may have erased values, and cannot be read; --with-erased passes it on: %w", b.BaseOffset, err)
	}
	if thinned != nil {
		b.Header, _, err = record.Split(thinned)
		b.bytes = thinned
	}
	return b, err
}

// thin returns a batch without its erased records, or nil if it has none.
func (f *fetch) thin(stored record.Batch, keys *format.ErasedKeys) (record.Batch, error) {
	converted, _, err := record.NextConverted(stored, &f.decompressor)
	if err != nil {
		return nil, err
	}
	var keep []bool
	for r, err := range converted.Records(&f.decompressor) {
		if err != nil {
			return nil, err
		}
		keep = append(keep, !hasData(&r) || !keys.Covers(r.Key, r.Offset))
	}
	if !slices.Contains(keep, false) {
		return nil, nil
	}
	h, _, err := record.Split(converted)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(keep, true) {
		return record.Emptied(nil, &h), nil
	}
	var horizon int64
	if h.HasDeleteHorizon() {
		horizon = h.BaseTimestamp
	}
	return f.builder.Thin(nil, converted, horizon, keep, &f.decompressor)
}

// hasData reports whether a record has more than its key. The headers of a tombstone may have the data that was to be erased.
func hasData(r *record.Record) bool {
	isMark := func(h record.RecordHeader) bool { return string(h.Key) == erasure.Header }
	return r.Value != nil || len(r.Headers) > 0 && !slices.ContainsFunc(r.Headers, isMark)
}
