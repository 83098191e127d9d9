package wire

import (
	"fmt"

	"github.com/millrace-io/millrace/internal/kafka"
)

// ShareFetchEncoder encodes a ShareFetchResponse whose records are ranges, like FetchEncoder. The caller calls Begin, for each topic Topic and
// then Partition for each of its partitions, and at last End.
type ShareFetchEncoder struct {
	dst    []byte
	due    countdown
	ranges []placedRange
	size   int // of the ranges
}

// ShareFetchResult is the part of the response for one partition.
type ShareFetchResult struct {
	Partition      int32
	Err            kafka.ErrorCode
	Message        *string
	AcknowledgeErr kafka.ErrorCode
	AcknowledgeMsg *string
	Leader         ShareFetchResponseCurrentLeader
	Records        Range // nil for none; the response releases it
	Acquired       []ShareFetchResponseAcquiredRecords
}

// Begin starts a response with a number of topics. Versions 1 and 2 have the same encoding.
func (e *ShareFetchEncoder) Begin(correlationID int32, err kafka.ErrorCode, message *string, lockTimeoutMs int32, topics int) {
	*e = ShareFetchEncoder{due: countdown{topics: topics}}
	dst := appendInt32(BeginFrame(make([]byte, 0, smallResponse)), correlationID)
	dst = append(dst, 0)      // tags of the header
	dst = appendInt32(dst, 0) // throttle_time_ms
	dst = appendInt16(dst, int16(err))
	dst = appendStringPtr(dst, message, true, true)
	dst = appendInt32(dst, lockTimeoutMs)
	e.dst = appendLen(dst, topics, true)
}

// Topic starts the next topic, with a number of partitions.
func (e *ShareFetchEncoder) Topic(id kafka.UUID, partitions int) {
	e.due.topic(partitions)
	e.dst = appendLen(append(e.dst, id[:]...), partitions, true)
	e.endTopic()
}

func (e *ShareFetchEncoder) endTopic() {
	if e.due.partitions == 0 {
		e.dst = append(e.dst, 0)
	}
}

// Partition appends the next partition of the topic.
func (e *ShareFetchEncoder) Partition(p *ShareFetchResult) {
	e.due.partition()
	dst := appendInt32(e.dst, p.Partition)
	dst = appendInt16(dst, int16(p.Err))
	dst = appendStringPtr(dst, p.Message, true, true)
	dst = appendInt16(dst, int16(p.AcknowledgeErr))
	dst = appendStringPtr(dst, p.AcknowledgeMsg, true, true)
	dst = p.Leader.appendTo(dst, 1)
	if p.Records == nil {
		dst = appendLen(dst, 0, true)
	} else {
		n := p.Records.Len()
		dst = appendLen(dst, n, true)
		e.ranges = append(e.ranges, placedRange{len(dst), p.Records})
		e.size += n
	}
	dst = appendArray(dst, p.Acquired, 1, true, false)
	e.dst = append(dst, 0)
	e.endTopic()
}

// End finishes the frame. The endpoints are those of the leaders in the response. The caller limits the size of the records, so that the
// response fits into a frame.
func (e *ShareFetchEncoder) End(endpoints []ShareFetchResponseNodeEndpoints) Response {
	e.due.end()
	e.dst = append(appendArray(e.dst, endpoints, 1, true, false), 0)
	size := len(e.dst) - FrameHead + e.size
	if size > MaxFrame {
		panic(fmt.Sprintf("wire: a share fetch response of %d bytes does not fit into a frame", size))
	}
	appendInt32(e.dst[:0], int32(size))
	return Response{Parts: interleave(nil, e.dst, e.ranges)}
}

// interleave returns the parts of the frame: its bytes, with the ranges at their places.
func interleave(parts []Part, frame []byte, ranges []placedRange) []Part {
	from := 0
	for _, r := range ranges {
		parts = append(parts, Part{Bytes: frame[from:r.at:r.at]}, Part{Range: r.bytes})
		from = r.at
	}
	if from < len(frame) {
		parts = append(parts, Part{Bytes: frame[from:]})
	}
	return parts
}
