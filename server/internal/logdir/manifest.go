package logdir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"path"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// manifestFile is the name of the manifest in a log directory.
const manifestFile = "millrace-manifest"

// The manifest summarizes every log of a directory at a clean stop, so that the next start touches no file of a partition until it is used.
// It is written before the clean-shutdown marker, names the same broker epoch, and is removed with it at the start. A manifest without a
// marker, or with the marker of another broker epoch, is ignored.
//
//	header   0       8         10        12       16             24       28       32
//	         ┌───────┬─────────┬─────────┬────────┬──────────────┬────────┬────────┐
//	         │ magic │ version │ size of │ number │ broker epoch │ CRC-32C│ CRC-32C│
//	         │MRMANIF│ = 1     │ a log=52│ of     │ int64        │ of the │ of 0–28│
//	         │ \0    │ uint16  │ uint16  │ topics │              │ topics │        │
//	         └───────┴─────────┴─────────┴────────┴──────────────┴────────┴────────┘
//	topic    ┌────────────┬───────────────┬──────────┬────────────┬ ─ ─ ─ ─
//	         │ name length│ name          │ topic id │ number of  │ logs
//	         │ uint16     │               │ 16 bytes │ logs uint32│
//	         └────────────┴───────────────┴──────────┴────────────┴ ─ ─ ─ ─
//	log      ┌───────────┬───────┬───────┬───────┬──────────┬───────┬───────────┬───────────┐
//	         │ partition │ start │ end   │ last  │ number of│ size  │ greatest  │ timestamp │
//	         │           │ offset│ offset│ epoch │ segments │ bytes │ timestamp │ of seg. 0 │
//	         │ int32     │ int64 │ int64 │ int32 │ int32    │ int64 │ int64     │ int64     │
//	         └───────────┴───────┴───────┴───────┴──────────┴───────┴───────────┴───────────┘
//
// All numbers are big-endian.
const (
	manifestMagic      = "MRMANIF\x00"
	manifestVersion    = 1
	manifestHeaderSize = 32
	summarySize        = 52
)

// manifestEntry is one log of a manifest.
type manifestEntry struct {
	partition kafka.TopicPartition
	id        kafka.TopicID
	summary   commitlog.Summary
}

// appendManifest writes a manifest of entries that are sorted by topic.
func appendManifest(b []byte, brokerEpoch int64, entries []manifestEntry) []byte {
	b = append(b, make([]byte, manifestHeaderSize)...)
	topics := uint32(0)
	for i := 0; i < len(entries); {
		n := i
		for n < len(entries) && entries[n].id == entries[i].id && entries[n].partition.Topic == entries[i].partition.Topic {
			n++
		}
		name := entries[i].partition.Topic
		b = binary.BigEndian.AppendUint16(b, uint16(len(name)))
		b = append(b, name...)
		b = append(b, entries[i].id[:]...)
		b = binary.BigEndian.AppendUint32(b, uint32(n-i))
		for ; i < n; i++ {
			b = appendSummary(b, entries[i].partition.Partition, &entries[i].summary)
		}
		topics++
	}
	h := b[:0:manifestHeaderSize]
	h = append(h, manifestMagic...)
	h = binary.BigEndian.AppendUint16(h, manifestVersion)
	h = binary.BigEndian.AppendUint16(h, summarySize)
	h = binary.BigEndian.AppendUint32(h, topics)
	h = binary.BigEndian.AppendUint64(h, uint64(brokerEpoch))
	h = binary.BigEndian.AppendUint32(h, crc32.Checksum(b[manifestHeaderSize:], castagnoli))
	binary.BigEndian.AppendUint32(h, crc32.Checksum(h, castagnoli))
	return b
}

// readManifest reads the manifest that belongs to a clean-shutdown marker of that broker epoch.
func readManifest(fsys vfs.FS, dir string, brokerEpoch int64) ([]manifestEntry, error) {
	data, err := vfs.ReadFile(fsys, path.Join(dir, manifestFile))
	if err != nil {
		return nil, err
	}
	return parseManifest(data, brokerEpoch)
}

var errManifest = errors.New("the manifest is corrupt")

func parseManifest(data []byte, brokerEpoch int64) ([]manifestEntry, error) {
	if len(data) < manifestHeaderSize || string(data[:8]) != manifestMagic ||
		crc32.Checksum(data[:28], castagnoli) != binary.BigEndian.Uint32(data[28:]) ||
		crc32.Checksum(data[manifestHeaderSize:], castagnoli) != binary.BigEndian.Uint32(data[24:]) {
		return nil, errManifest
	}
	if v, size := binary.BigEndian.Uint16(data[8:]), binary.BigEndian.Uint16(data[10:]); v != manifestVersion || size != summarySize {
		return nil, fmt.Errorf("the manifest has version %d with %d bytes a log, not %d with %d", v, size, manifestVersion, summarySize)
	}
	if epoch := int64(binary.BigEndian.Uint64(data[16:])); epoch != brokerEpoch {
		return nil, fmt.Errorf("the manifest is of broker epoch %d and the clean-shutdown marker of %d", epoch, brokerEpoch)
	}
	entries := []manifestEntry{}
	rest := data[manifestHeaderSize:]
	for range binary.BigEndian.Uint32(data[12:]) {
		if len(rest) < 2 {
			return nil, errManifest
		}
		n := int(binary.BigEndian.Uint16(rest))
		if len(rest) < 2+n+20 {
			return nil, errManifest
		}
		name, id := string(rest[2:2+n]), kafka.TopicID(rest[2+n:2+n+16])
		logs := int(binary.BigEndian.Uint32(rest[2+n+16:]))
		if rest = rest[2+n+20:]; len(rest)/summarySize < logs {
			return nil, errManifest
		}
		for range logs {
			e := manifestEntry{id: id}
			e.partition.Topic = name
			e.partition.Partition, e.summary = parseSummary(rest)
			entries = append(entries, e)
			rest = rest[summarySize:]
		}
	}
	if len(rest) > 0 {
		return nil, errManifest
	}
	return entries, nil
}

// closeLogs closes every log of the directory. If all logs are intact, it then writes the files that mark the shutdown as clean.
func (d *Dir) closeLogs(now time.Time) error {
	var entries []manifestEntry
	var logs []*commitlog.Log
	var lost []byte // the durable floor entries of the logs that have lost files
	for _, l := range d.Logs() {
		if l.FilesLost() {
			lost = appendDurableFloor(lost, l.id, l.name.Partition, l.log.Flushed())
			d.noteUnopened(l.key(), l.log.Flushed())
			l.log.Close(now) // its error was logged when the log was lost
			continue
		}
		entries = append(entries, manifestEntry{partition: l.name, id: l.id})
		logs = append(logs, l.log)
	}
	for _, l := range d.unclaimed() { // the node stops before it has received any metadata
		if l.log.HasUnresolvedGap() {
			d.noteUnopened(l.key(), l.log.Flushed())
		}
		entries = append(entries, manifestEntry{partition: l.name, id: l.id})
		logs = append(logs, l.log)
	}
	errs := make([]error, len(logs))
	inParallel(len(logs), syncsAtOnce, func(i int) { // closing a log fsyncs it
		if entries[i].summary, errs[i] = logs[i].Close(now); errs[i] != nil {
			errs[i] = fmt.Errorf("close %s: %w", entries[i].partition, errs[i])
		}
	})
	if d.Offline() {
		return nil // Fail has logged the cause
	}
	for i, err := range errs {
		e := &entries[i]
		switch {
		case err != nil && d.affectsOneLog(err):
			// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps
			// a copy.
			d.log.Error(lostAdvice, logged.HasOwnFinding, "partition", e.partition, "dir", logs[i].Dir(), "err", err)
		case errors.Is(err, commitlog.ErrDamaged):
			// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps
			// a copy.
			d.log.Error(damageAdvice, logged.HasOwnFinding, "partition", e.partition, "dir", logs[i].Dir(), "err", err)
		default:
			continue
		}
		lost = appendDurableFloor(lost, e.id, e.partition.Partition, logs[i].Flushed())
		d.noteUnopened(kafka.TopicIDPartition{TopicID: e.id, Partition: e.partition.Partition}, logs[i].Flushed())
		errs[i] = nil
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	// This precedes the deletion of the journal, which may be the only other record of how far these logs were flushed.
	if err := errors.Join(d.durableFloors.append(func([]byte) []byte { return lost }), d.durableFloors.sync()); err != nil {
		return err
	}
	if err := d.journal.close(true); err != nil {
		return err
	}
	if n := d.countUnopened() + len(d.missing); n > 0 {
		// Verdict: harmless.
		d.log.Warn("the broker does not mark this log directory as cleanly shut down, because some of its logs could not be opened. "+
			"The next start runs log recovery. See the earlier errors about those logs (the stop does not count as clean)",
			"dir", d.Path, "logs", n)
		return nil
	}
	return d.WithReserve(func() error { return d.markClean(entries) })
}

// markClean writes the checkpoints and the manifest. When all of that is durable, it writes the clean-shutdown marker.
func (d *Dir) markClean(entries []manifestEntry) error {
	unclaimed := d.unclaimed()
	for _, save := range []func(...*Log) error{d.saveHighWatermarksNow, d.saveRecoveryPointsNow, d.saveStartsNow} {
		if err := save(unclaimed...); err != nil {
			return err
		}
	}
	slices.SortFunc(entries, func(a, b manifestEntry) int { return compareNames(a.partition, b.partition) })
	epoch := d.host.BrokerEpoch()
	if d.futureLogs.anyInterrupted() { // without a manifest, the next start finds the future log
		return commitlog.WriteCleanShutdown(d.fs, d.Path, epoch)
	}
	if err := vfs.WriteFileAtomic(d.fs, d.File(manifestFile), appendManifest(nil, epoch, entries)); err != nil {
		return err
	}
	return commitlog.WriteCleanShutdown(d.fs, d.Path, epoch)
}

// appendSummary appends the manifest entry of one log.
func appendSummary(b []byte, partition int32, s *commitlog.Summary) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(partition))
	b = binary.BigEndian.AppendUint64(b, uint64(s.StartOffset))
	b = binary.BigEndian.AppendUint64(b, uint64(s.EndOffset))
	b = binary.BigEndian.AppendUint32(b, uint32(s.LastEpoch))
	b = binary.BigEndian.AppendUint32(b, uint32(s.Segments))
	b = binary.BigEndian.AppendUint64(b, uint64(s.Size))
	b = binary.BigEndian.AppendUint64(b, uint64(s.MaxTimestamp))
	return binary.BigEndian.AppendUint64(b, uint64(s.OldestTimestamp))
}

// parseSummary parses the manifest entry of one log.
func parseSummary(b []byte) (partition int32, s commitlog.Summary) {
	number := func(at int) int64 { return int64(binary.BigEndian.Uint64(b[at:])) }
	s = commitlog.Summary{
		StartOffset: number(4), EndOffset: number(12),
		LastEpoch: int32(binary.BigEndian.Uint32(b[20:])), Segments: int32(binary.BigEndian.Uint32(b[24:])),
		Size: number(28), MaxTimestamp: number(36), OldestTimestamp: number(44),
	}
	return int32(binary.BigEndian.Uint32(b)), s
}
