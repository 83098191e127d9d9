package record

import "iter"

// A log that was imported may mix batches with messages of magic 0 and 1. The functions here take either.

// Split splits the first batch or old message off buf, which must not be empty, and returns its header. An old message is described as by
// ParseMessageHeader. The CRC is not checked. The errors are ErrTorn and *CorruptError; with an error, rest is buf.
func Split(buf []byte) (h Header, rest []byte, err error) {
	if IsOld(buf) {
		if _, rest, err = NextMessage(buf); err == nil {
			h, err = ParseMessageHeader(buf)
		}
	} else if _, rest, err = Next(buf); err == nil {
		h, err = ParseHeader(buf)
	}
	if err != nil {
		return Header{}, buf, err
	}
	return h, rest, nil
}

// SplitChecked is Split, and checks the CRC: a mismatch is ErrCRC.
func SplitChecked(buf []byte) (h Header, rest []byte, err error) {
	if h, rest, err = Split(buf); err != nil {
		return h, buf, err
	}
	if h.Magic < 2 {
		err = Message(buf[:h.Length]).CheckCRC()
	} else {
		err = Batch(buf[:h.Length]).CheckCRC()
	}
	if err != nil {
		return h, buf, err
	}
	return h, rest, nil
}

// NextConverted is Next for a caller that reads the records. It checks an old message's CRC and returns a new batch with its records.
func NextConverted(buf []byte, d *Decompressor) (b Batch, rest []byte, err error) {
	if !IsOld(buf) {
		return Next(buf)
	}
	h, rest, err := SplitChecked(buf)
	if err == nil {
		b, err = Message(buf[:h.Length]).Converted(nil, NoLeaderEpoch, d, nil)
	}
	if err != nil {
		return nil, buf, err
	}
	return b, rest, nil
}

// RecordsOf iterates over the records of one batch or old message that Split has accepted.
func RecordsOf(one []byte, d *Decompressor) iter.Seq2[Record, error] {
	if IsOld(one) {
		return Message(one).Records(d)
	}
	return Batch(one).Records(d)
}

// IsOld reports whether buf begins with a message of magic 0 or 1.
func IsOld(buf []byte) bool { return len(buf) > offMagic && buf[offMagic] < 2 }
