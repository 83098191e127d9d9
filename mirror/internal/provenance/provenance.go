// Package provenance decides which records a mirror copies when a topic has the same name in every region, so that each region gets each
// record once, whatever the flows between the regions are.
//
// Every mirrored record names the record that it is a copy of, in one header:
//
//	mirror-origin = 1/<cluster id>/<topic id>/<leader epoch>/<offset>/<seal>
//
// The seal is a hash that tells a header which the mirror wrote from one that an application has copied to another record.
//
// For each partition a region remembers the highest position that it has of every origin (a Vector), and takes a record only from beyond it.
// That is enough: the records of one origin are in every region in their original order and without holes, since a copy is made from a log
// in which all earlier ones precede it. This is true as long as one writer owns the partition, and stores the records, how far it has
// read, and the Vector in one transaction.
//
// A list of the clusters that a record has visited is not enough: from A to B, A to C and B to C it lets two copies into C.
package provenance

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"net/url"
	"strconv"
)

// Header is the key of the header.
const Header = "mirror-origin"

// Source is the topic that a record was first written to. It is identified by its topic id, because a recreated topic starts at offset 0
// again.
type Source struct{ Cluster, TopicID string }

// Position is a leader epoch and an offset in a partition. After an unclean leader election, offsets are reused with a higher epoch.
// Records in the old message formats have the epoch -1, which means unknown.
type Position struct {
	Epoch  int32
	Offset int64
}

// After reports whether p comes later than q. If the epoch of p is unknown, the offsets decide, because a topic can get records of an old
// format after newer ones when its message.format.version is lowered.
func (p Position) After(q Position) bool {
	return p.Epoch > q.Epoch || (p.Epoch == q.Epoch || p.Epoch < 0) && p.Offset > q.Offset
}

// Origin identifies the original of a copied record.
type Origin struct {
	Source
	Position
}

// Log reads and writes the headers of one partition in one region.
type Log struct {
	Source
	Topic     string
	Partition int32

	producer int64 // the producer id for which seal is cached
	seal     []byte
}

// sealOf returns the seal, a hash of the cluster, topic, partition and producer id. Applications such as Kafka Streams copy headers to
// other records. The seal in such a header does not match, because another producer has written the record.
func (l *Log) sealOf(producer int64) []byte {
	if l.seal == nil || l.producer != producer {
		b := append([]byte(l.Cluster), 0)
		b = append(append(b, l.Topic...), 0)
		b = binary.BigEndian.AppendUint32(b, uint32(l.Partition))
		b = binary.BigEndian.AppendUint64(b, uint64(producer))
		sum := sha256.Sum256(b)
		l.producer, l.seal = producer, hex.AppendEncode(nil, sum[:8])
	}
	return l.seal
}

// AppendHeader appends the header of a copy of o that this producer writes to the log.
func (l *Log) AppendHeader(dst []byte, o Origin, producer int64) []byte {
	dst = append(append(dst, "1/"...), url.PathEscape(o.Cluster)...)
	dst = append(append(dst, '/'), url.PathEscape(o.TopicID)...)
	dst = strconv.AppendInt(append(dst, '/'), int64(o.Epoch), 10)
	dst = strconv.AppendInt(append(dst, '/'), o.Offset, 10)
	return append(append(dst, '/'), l.sealOf(producer)...)
}

// Origin returns where a record of this log was first produced. If a mirror has written the record's header, that is the origin in the
// header, and copied is true. Otherwise it is the record's own position in this log.
func (l *Log) Origin(header []byte, producer int64, at Position) (o Origin, copied bool) {
	if header != nil {
		if o, seal, err := parse(header); err == nil && bytes.Equal(seal, l.sealOf(producer)) {
			return o, true
		}
	}
	return Origin{l.Source, at}, false
}

// ClusterOf returns the id of the cluster that a header names as the origin, or "". It does not check who has written the header.
func ClusterOf(header []byte) string {
	o, _, _ := parse(header) // a malformed header names none
	return o.Cluster
}

var errHeader = errors.New("this is not the header of a mirror")

func parse(header []byte) (o Origin, seal []byte, err error) {
	fields := bytes.Split(header, []byte{'/'})
	if len(fields) != 6 || string(fields[0]) != "1" {
		return o, nil, errHeader
	}
	var errs [4]error
	o.Cluster, errs[0] = url.PathUnescape(string(fields[1]))
	o.TopicID, errs[1] = url.PathUnescape(string(fields[2]))
	epoch, err := strconv.ParseInt(string(fields[3]), 10, 32)
	errs[2] = err
	o.Epoch = int32(epoch)
	o.Offset, errs[3] = strconv.ParseInt(string(fields[4]), 10, 64)
	return o, fields[5], errors.Join(errs[:]...)
}

// Vector is the highest position that a partition of one region holds, by origin.
type Vector map[Source]Position

// Take reports whether the region with this cluster id must append a copy of o. If so, it adds o to the vector.
func (h Vector) Take(cluster string, o Origin) bool {
	return o.Cluster != cluster && h.Note(o)
}

// Note adds o, and reports whether o is later than the vector's position for its origin. Calling Note for each record of a log rebuilds
// that log's vector.
func (h Vector) Note(o Origin) bool {
	have, known := h[o.Source]
	if known && !o.After(have) {
		return false
	}
	if known { // an unknown epoch is at least that of the record before
		o.Epoch = max(o.Epoch, have.Epoch)
	}
	h[o.Source] = o.Position
	return true
}
