package metadata

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
)

// `storage format` writes the bootstrap metadata, which is the feature levels and the first users, into a snapshot on each voter. Those
// snapshots differ: each has its own salts, and a replaced disk may be formatted with other options or by another release. So the first
// leader appends its bootstrap metadata as the first batch of the log, and that batch replaces the snapshot on every node.
//
// A log that began without that batch does not say which voter has the original snapshot. There each voter appends its users when
// it first leads, and a node takes only those that it lacks, so a mistyped password on one disk replaces no correct one. The voter
// leaves out the feature levels: those of a replaced disk must not change the cluster's.
//
// The last record is a setting of NotesBroker in both cases, so earlier releases replay the batches like any other.
const (
	// bootstrapNote ends the first batch. With a node id as its suffix, it ends the records of that voter.
	bootstrapNote = "millrace.bootstrap.appended"
	// recoveryNote begins each batch of a voter's users.
	recoveryNote = "millrace.bootstrap.recovered"
	// maxBootstrapRecords keeps the batches of a cluster with many users below the size limit.
	maxBootstrapRecords = 1000
)

// BootstrapBatches returns the batches that a new leader must append before any other, if there are any. They change nothing in its
// own image but notes.
func BootstrapBatches(image *Image, leader int32) [][][]byte {
	var records [][]byte
	if image.Offset() < 0 {
		for r := range SnapshotRecords(image) {
			records = append(records, wire.AppendMetadataRecord(nil, r.Message, r.Version))
		}
		return [][][]byte{append(records, noteRecord(bootstrapNote))}
	}
	notes, ownNote := image.Config(kafka.ResourceBroker, NotesBroker), fmt.Sprintf("%s.%d", bootstrapNote, leader)
	if notes[bootstrapNote] != "" || notes[ownNote] != "" {
		return nil
	}
	for c := range image.ScramCredentials() {
		records = append(records, wire.AppendMetadataRecord(nil, c.record(), 0))
	}
	if len(records) == 0 {
		return nil
	}
	var batches [][][]byte
	for chunk := range slices.Chunk(append(records, noteRecord(ownNote)), maxBootstrapRecords) {
		batches = append(batches, append([][]byte{recoveryRecord}, chunk...))
	}
	return batches
}

var recoveryRecord = noteRecord(recoveryNote)

// recoversKnownUser reports whether a record of a batch is another voter's copy of a credential that the image has.
func recoversKnownUser(image *Image, batch [][]byte, m wire.Message) bool {
	user, is := m.(*wire.UserScramCredentialRecord)
	return is && bytes.Equal(batch[0], recoveryRecord) && image.ScramCredential(user.Name, user.Mechanism) != nil
}

func noteRecord(name string) []byte {
	note := &wire.ConfigRecord{ResourceType: int8(kafka.ResourceBroker), ResourceName: NotesBroker, Name: name, Value: new("true")}
	return wire.AppendMetadataRecord(nil, note, 0)
}

// replacesBootstrap reports whether a batch is the first of the log, and has the cluster's bootstrap metadata.
func (l *Loader) replacesBootstrap(records [][]byte) bool {
	return l.last.offset < 0 && len(records) > 0 && bytes.Equal(records[len(records)-1], noteRecord(bootstrapNote))
}

// RestoreRecords is Restore for records that are in memory.
func (l *Loader) RestoreRecords(endOffset int64, epoch int32, timestampMs int64, records [][]byte) error {
	return l.Restore(endOffset, epoch, timestampMs, func(yield func([]byte, error) bool) {
		for _, value := range records {
			if !yield(value, nil) {
				return
			}
		}
	})
}
