package record

// Thin appends to dst a copy of the batch with only the records whose index is true in keep, and returns the extended slice. At least one
// record must stay. Offsets, producer, sequence and epoch are those of the whole batch, as compaction leaves them; the timestamps are those
// of the records that stay. horizon is the delete horizon in milliseconds (KIP-534), 0 for none.
//
// A batch stores its delete horizon in the base timestamp field, and the timestamp deltas of its records are relative to that.
func (b *Builder) Thin(dst []byte, from Batch, horizon int64, keep []bool, d *Decompressor) ([]byte, error) {
	b.Reset(BuilderOptions{
		Codec: from.Codec(), Level: LevelDefault, BaseOffset: from.BaseOffset(), LeaderEpoch: from.LeaderEpoch(),
		ProducerID: from.ProducerID(), ProducerEpoch: from.ProducerEpoch(), BaseSequence: from.BaseSequence(),
		Transactional: from.Transactional(), Control: from.Control(), LogAppendTime: from.LogAppendTime(), AppendTime: from.MaxTimestamp(),
		DeleteHorizon: horizon,
	})
	i := 0
	for r, err := range from.Records(d) {
		if err != nil {
			return dst, err
		}
		if i < len(keep) && keep[i] {
			if r.OffsetDelta <= b.lastDelta {
				return dst, malformed("offset delta %d after %d", r.OffsetDelta, b.lastDelta)
			}
			b.AppendAt(r)
		}
		i++
	}
	b.lastDelta = from.LastOffsetDelta()
	return b.Build(dst), nil
}

// Emptied appends to dst what compaction leaves of a batch whose records are all gone: its header, which holds the last
// sequence of its producer.
func Emptied(dst []byte, of *Header) []byte {
	h := *of
	h.Length, h.Count, h.BaseTimestamp = HeaderLen, 0, NoTimestamp
	h.Attributes &= attrLogAppendTime | attrTransactional | attrControl
	start := len(dst)
	dst = append(dst, make([]byte, HeaderLen)...)
	h.put(dst[start:])
	Batch(dst[start:]).sign()
	return dst
}
