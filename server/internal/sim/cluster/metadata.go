package cluster

import (
	"fmt"
	"hash/crc32"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// Each node replays what is committed with a metadata.Loader. All must have equal metadata at equal offsets, although each disk is
// formatted with other options.

// drawBootstrap returns the records of a disk that is formatted, with or without --release-version and --add-scram.
func (w *world) drawBootstrap() []wire.Message {
	level := metadata.LatestMetadataVersion - int16(w.rng.IntN(2))
	records := []wire.Message{&wire.FeatureLevelRecord{Name: metadata.MetadataVersionFeature, FeatureLevel: level}}
	for range w.rng.IntN(3) {
		records = append(records, w.drawUser())
	}
	return records
}

func (w *world) drawUser() *wire.UserScramCredentialRecord {
	name := []string{"admin", "node", "app"}[w.rng.IntN(3)]
	return &wire.UserScramCredentialRecord{Name: name, Mechanism: 1, Salt: fmt.Append(nil, w.rng.Uint32())}
}

// drawChange returns a record that sets a password or removes a user.
func (w *world) drawChange() []byte {
	user := w.drawUser()
	if w.one(4) {
		return wire.AppendMetadataRecord(nil, &wire.RemoveUserScramCredentialRecord{Name: user.Name, Mechanism: user.Mechanism}, 0)
	}
	return wire.AppendMetadataRecord(nil, user, 0)
}

// replay gives a committed batch to the loader of a node.
func (w *world) replay(n *node, b record.Batch) {
	if _, history := historyIn(b); history || b.Control() {
		return
	}
	if err := n.loader.Apply(b.BaseOffset(), b.LeaderEpoch(), b.MaxTimestamp(), w.valuesIn(b)); err != nil {
		w.fail("node %d cannot replay the log: %v", n.id, err)
	}
}

// load gives a snapshot to the loader of a node.
func (w *world) load(n *node, id quorum.SnapshotID) {
	n.loader = metadata.NewLoader()
	file, err := n.store.Snapshot(id)
	if err == nil {
		err = n.loader.RestoreRecords(id.End(), id.Epoch(), 0, w.valuesIn(file))
	}
	if err != nil {
		w.fail("node %d cannot load the snapshot %s: %v", n.id, id, err)
	}
}

// valuesIn returns the metadata records of some batches.
func (w *world) valuesIn(batches []byte) (values [][]byte) {
	for len(batches) > 0 {
		b, rest, err := record.Next(batches)
		if err != nil {
			w.fail("a batch cannot be read: %v", err)
			return nil
		}
		for r, err := range b.Records(nil) {
			if err != nil {
				w.fail("a record cannot be read: %v", err)
			} else if !b.Control() {
				values = append(values, r.Value)
			}
		}
		batches = rest
	}
	return values
}

// compareMetadata compares the metadata of a node with that of the first node that committed the same batch.
func (w *world) compareMetadata(n *node) {
	offset, records := n.loader.Snapshot()
	if offset < 0 || n.tip == nil {
		return
	}
	var checksum uint32
	for r := range records {
		checksum = crc32.Update(checksum, crc32.IEEETable, r)
	}
	if n.tip.checksum == 0 {
		n.tip.checksum = checksum
	}
	if n.tip.checksum != checksum {
		w.fail("node %d has other metadata at offset %d than another node had there", n.id, offset)
	}
}
