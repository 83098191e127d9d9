package metadata

import (
	"bytes"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// `storage format` writes the bootstrap metadata, which is the feature levels and the first users, into a snapshot on each voter. Those
// snapshots differ: each has its own salts, and a replaced disk may be formatted with other options or by another release. So the first
// leader appends its bootstrap metadata as the first batch of the log, and that batch replaces the snapshot on every node.
//
// If a log began without that batch, nothing says which voter has the original snapshot, so no node copies its users to the others.
// `millrace doctor` reports the users that differ. Such a log may contain recovery batches, in which a voter of release 0.7.0
// appended its users. From those batches a node takes only the credentials that it lacks.
//
// Both kinds of batch are recognized by a note, which is a ConfigRecord for a broker that cannot exist (NotesBroker). So earlier
// releases replay these batches like any other.
const (
	// bootstrapNote is the key of the last record in the batch with the bootstrap metadata.
	bootstrapNote = "millrace.bootstrap.appended"
	// recoveryNote is the key of the first record in each recovery batch.
	recoveryNote = "millrace.bootstrap.recovered"
)

// BootstrapBatch returns the batch that a new leader must append before any other, or nil if the log is not empty. The batch repeats
// the leader's own image, to which it adds only bootstrapNote.
func BootstrapBatch(image *Image) (records [][]byte) {
	if image.Offset() >= 0 {
		return nil
	}
	for r := range SnapshotRecords(image) {
		records = append(records, wire.AppendMetadataRecord(nil, r.Message, r.Version))
	}
	return append(records, noteRecord(bootstrapNote))
}

// BootstrapIsReplicated reports whether the metadata log began with the bootstrap metadata, so that all nodes have the same first
// users.
func (i *Image) BootstrapIsReplicated() bool {
	return i.Config(kafka.ResourceBroker, NotesBroker)[bootstrapNote] != ""
}

var recoveryRecord = noteRecord(recoveryNote)

// recoversKnownUser reports whether m is a SCRAM credential that the image already has, and is part of a recovery batch, in which a
// voter of release 0.7.0 appended its bootstrap users. The loader skips such a record, which is another voter's version of the
// credential.
func recoversKnownUser(image *Image, batch [][]byte, m wire.Message) bool {
	user, is := m.(*wire.UserScramCredentialRecord)
	return is && bytes.Equal(batch[0], recoveryRecord) && image.ScramCredential(user.Name, user.Mechanism) != nil
}

func noteRecord(name string) []byte {
	note := &wire.ConfigRecord{ResourceType: int8(kafka.ResourceBroker), ResourceName: NotesBroker, Name: name, Value: new("true")}
	return wire.AppendMetadataRecord(nil, note, 0)
}

// replacesBootstrap reports whether a batch is the first of the log and has the cluster's bootstrap metadata. Such a batch replaces
// the snapshot that `storage format` wrote on this node.
func (l *Loader) replacesBootstrap(records [][]byte) bool {
	return l.last.offset < 0 && len(records) > 0 && bytes.Equal(records[len(records)-1], noteRecord(bootstrapNote))
}

// RestoreRecords replaces the image by a snapshot whose records are in memory, as Restore does.
func (l *Loader) RestoreRecords(endOffset int64, epoch int32, timestampMs int64, records [][]byte) error {
	return l.Restore(endOffset, epoch, timestampMs, func(yield func([]byte, error) bool) {
		for _, value := range records {
			if !yield(value, nil) {
				return
			}
		}
	})
}
