package lines

import "bytes"

// Reader makes events of the bytes of one file, connection, datagram or request, and adds them to a batch.
type Reader struct {
	// NoOriginal leaves event.original out of events that come as JSON, as Logstash's codec json_lines does.
	NoOriginal bool

	batch   *Batch
	origin  *Origin
	codec   string
	charset charset
	joiner  *Joiner // nil: lines are not joined
	decoded []byte
}

// NewReader returns a reader for the batch. [Reader.Begin] must be called first.
func (b *Batch) NewReader() *Reader {
	r := &Reader{batch: b, codec: b.format.codec}
	if b.format.Joining != nil {
		r.joiner = &Joiner{Joining: b.format.Joining, Emit: r.joined}
	}
	return r
}

// Begin starts reading a new text whose first bytes are start, and drops the lines that are held. It returns the length of the byte order mark,
// which the caller skips.
func (r *Reader) Begin(o *Origin, start []byte) (mark int) {
	if r.joiner != nil {
		r.joiner.reset()
	}
	r.origin = o
	r.charset, mark = r.batch.format.charset.marked(start)
	return mark
}

// Hole returns the number of zero bytes at the start of text. A file has them when it was truncated while its writer kept the old offset.
func (r *Reader) Hole(text []byte) int {
	n := len(text) - len(bytes.TrimLeft(text, "\x00"))
	if r.charset.ends() != LineFeed {
		return n &^ 1
	}
	return n
}

// Lines reads the whole lines of text until the batch is full, and returns how many bytes it has used. A line that is longer than an event
// may be is read in parts. last says that no more bytes follow, so the last line needs no line ending.
func (r *Reader) Lines(text []byte, last bool) (used int) {
	ends, longest := r.charset.ends(), r.batch.format.largest
	for used < len(text) && !r.batch.Full() {
		line, length := ends.FirstLine(text[used:], last)
		if length == 0 && len(text)-used <= longest {
			break
		}
		if length == 0 {
			length = r.charset.boundary(text[used:], longest)
			r.Flush()
			r.batch.message(r.origin, r.charset.toUTF8(text[used:used+length], &r.decoded), []byte(tooLarge))
		} else {
			r.line(r.charset.toUTF8(line, &r.decoded), length)
		}
		used += length
	}
	r.decoded = emptied(r.decoded)
	return used
}

func (r *Reader) line(text []byte, length int) {
	switch {
	case r.joiner != nil:
		r.joiner.Add(text, length)
	case r.codec != CodecJSON:
		r.batch.message(r.origin, text)
	case !r.batch.json(r.origin, text, !r.NoOriginal):
		r.batch.message(r.origin, text, []byte(notJSON))
	}
}

func (r *Reader) joined(j Joined) {
	var several, limit []byte
	if j.Lines > 1 {
		several = r.batch.format.joinTag
	}
	if j.Limit != "" {
		limit = quoted(j.Limit)
	}
	r.batch.message(r.origin, j.Text, several, limit)
}

// Held returns how many of the bytes that Lines has used wait for the end of their event.
func (r *Reader) Held() int {
	if r.joiner == nil {
		return 0
	}
	return r.joiner.Held()
}

// Memory returns what the reader and its batch need. With trim, they first give up the buffers that they can.
func (r *Reader) Memory(trim bool) int {
	if trim {
		r.decoded = nil
	}
	size := cap(r.decoded) + r.batch.Memory(trim)
	if r.joiner != nil {
		size += r.joiner.Memory(trim)
	}
	return size
}

// Flush makes an event of the lines that are held.
func (r *Reader) Flush() {
	if r.joiner != nil {
		r.joiner.Flush()
	}
}

// Whole reads a datagram or the body of a request. isJSON overrides the codec. JSON is one value, which may have several lines, or a value on
// each line. The batch needs a Spill.
func (r *Reader) Whole(o *Origin, text []byte, isJSON bool) {
	mark := r.Begin(o, text)
	text, r.charset = r.charset.toUTF8(text[mark:], new([]byte)), inUTF8
	if r.codec = r.batch.format.codec; isJSON {
		r.codec = CodecJSON
	}
	switch {
	case len(text) == 0:
	case r.codec == CodecPlain:
		r.batch.message(o, text)
	case r.codec == CodecJSON && r.batch.json(o, text, true):
	case r.codec == CodecJSON && !hasObjectOnALine(text):
		r.batch.message(o, text, []byte(notJSON))
	default:
		r.Lines(text, true)
		r.Flush()
	}
}

// hasObjectOnALine reports whether the first or the last line of a text looks like a whole object.
func hasObjectOnALine(text []byte) bool {
	text = bytes.Trim(text, spaces)
	first, _ := LineFeed.FirstLine(text, true)
	for _, line := range [][]byte{first, text[bytes.LastIndexByte(text, '\n')+1:]} {
		if line = bytes.Trim(line, spaces); len(line) >= 2 && line[0] == '{' && line[len(line)-1] == '}' {
			return len(first) < len(text)
		}
	}
	return false
}
