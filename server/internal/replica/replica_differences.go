package replica

import (
	"encoding/json"
	"errors"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// `millrace cluster verify` and the background scrubber compare the replicas of a partition (verify.go). This file stores the result
// on the broker whose replica differs from the others, so that the difference is still reported after a restart.

// differencesFile lists the replicas in a log directory that a comparison has found to differ. An entry stays until a complete
// comparison no longer finds a difference, even if the replica is re-replicated in the meantime. Earlier releases and Apache Kafka
// ignore the file.
//
//	{"version":0,"replicas":[{"topicId":"dPqR…","partition":0,"text":"lacks the batch at offset 7","foundMs":1700000000000}]}
const differencesFile = "millrace-differences"

// Difference is a replica on this node that a comparison has found to differ from the other replicas of its partition.
type Difference struct {
	Topic     string        `json:"-"`
	TopicID   kafka.TopicID `json:"topicId"`
	Partition int32         `json:"partition"`
	// Text describes the difference. Text and Tie are copied from the verifyproto.Difference that the comparison has reported.
	Text    string `json:"text"`
	Tie     bool   `json:"tie,omitempty"`
	FoundMs int64  `json:"foundMs"`
}

func (d Difference) key() kafka.TopicIDPartition {
	return kafka.TopicIDPartition{TopicID: d.TopicID, Partition: d.Partition}
}

// differencesJSON is the content of differencesFile.
type differencesJSON struct {
	Version  int          `json:"version"`
	Replicas []Difference `json:"replicas"`
}

// differences is the in-memory copy of a log directory's differencesFile.
type differences struct {
	saveMu sync.Mutex // held while the list changes and the file is written
	list   atomic.Pointer[map[kafka.TopicIDPartition]Difference]
}

// all returns a map that must not be changed.
func (d *differences) all() map[kafka.TopicIDPartition]Difference {
	if list := d.list.Load(); list != nil {
		return *list
	}
	return nil
}

func parseDifferences(text []byte) (map[kafka.TopicIDPartition]Difference, error) {
	var found differencesJSON
	if err := json.Unmarshal(text, &found); err != nil {
		return nil, err
	}
	if found.Version != 0 {
		return nil, errors.New("a later release has written it")
	}
	list := map[kafka.TopicIDPartition]Difference{}
	for _, one := range found.Replicas {
		list[one.key()] = one
	}
	return list, nil
}

func (d *logDir) loadDifferences() {
	text, err := vfs.ReadFile(d.FS(), d.File(differencesFile))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	var list map[kafka.TopicIDPartition]Difference
	if err == nil {
		list, err = parseDifferences(text)
	}
	if err != nil {
		// Verdict: harmless.
		d.log.Warn("the broker cannot read the file in which `millrace cluster verify` saved its results. Replicas whose records "+
			"differ from other replicas are no longer reported. Run `millrace cluster verify` again", logged.DivergentReplicasUnreadable,
			"file", d.File(differencesFile), "err", err)
	}
	d.differingReplicas.list.Store(&list)
}

// changeDifferences removes the entries for which drop returns true, adds others, and writes the file. The change takes effect in
// memory even if the write fails.
func (d *logDir) changeDifferences(drop func(kafka.TopicIDPartition) bool, add ...Difference) error {
	d.differingReplicas.saveMu.Lock()
	defer d.differingReplicas.saveMu.Unlock()
	old, list := d.differingReplicas.all(), map[kafka.TopicIDPartition]Difference{}
	for key, one := range old {
		if !drop(key) {
			list[key] = one
		}
	}
	if len(list) == len(old) && len(add) == 0 {
		return nil
	}
	for _, one := range add {
		list[one.key()] = one
	}
	d.differingReplicas.list.Store(&list)
	saved := differencesJSON{Replicas: []Difference{}}
	for _, key := range sortedKeys(list) {
		saved.Replicas = append(saved.Replicas, list[key])
	}
	text, err := json.Marshal(saved)
	if err != nil {
		return err
	}
	return d.WithReserve(func() error { return vfs.WriteFileAtomic(d.FS(), d.File(differencesFile), text) })
}

// pruneDifferences forgets the replicas that have left this node.
func (d *logDir) pruneDifferences() {
	image := d.manager.image.Load()
	if err := d.changeDifferences(func(key kafka.TopicIDPartition) bool { return !d.manager.hostsReplica(image, key) }); err != nil {
		// Verdict: harmless.
		d.log.Warn("the list of divergent replicas could not be written, so a restart forgets the results of `millrace cluster verify`; "+
			"check the disk and its free space", logged.DivergentReplicasNotWritten, "file", d.File(differencesFile), "err", err)
	}
}

func (m *Manager) hostsReplica(image *metadata.Image, key kafka.TopicIDPartition) bool {
	part := image.TopicByID(key.TopicID).Partition(key.Partition)
	return part != nil && part.HasReplica(m.nodeID)
}

// differs reports whether a replica is listed as differing. It checks all log directories, because the replica may have moved.
func (m *Manager) differs(key kafka.TopicIDPartition) bool {
	return slices.ContainsFunc(m.dirs, func(d *logDir) bool {
		_, listed := d.differingReplicas.all()[key]
		return listed
	})
}

// recordVerifyResult saves the result of a comparison for this replica: it lists the replica as differing, or removes it from the
// lists.
func (p *Partition) recordVerifyResult(query *verifyproto.MarkRequest) error {
	m, own := p.dir.manager, func(key kafka.TopicIDPartition) bool { return key == p.key() }
	var errs []error
	if query.Differs == "" && m.differs(p.key()) {
		m.log.Info("a replica no longer differs from the other replicas of its partition", "partition", p.tp())
	}
	for _, d := range m.dirs {
		d.incompleteComparisons.set(p.key(), "")
		switch {
		case d == p.dir && query.Differs != "":
			// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps
			// a copy.
			m.log.Warn("a replica differs from the others of its partition: a comparison found different records, described in the "+
				"attribute `it`. Run `millrace cluster verify` to see which replica to re-replicate",
				"partition", p.tp(), "it", query.Differs)
			found := Difference{TopicID: p.topic.id, Partition: p.index, Text: query.Differs, Tie: query.Tie, FoundMs: time.Now().UnixMilli()}
			errs = append(errs, d.changeDifferences(own, found))
		case !d.Offline():
			errs = append(errs, d.changeDifferences(own))
		}
	}
	return errors.Join(errs...)
}

// Differences lists the replicas on this node that a comparison has found to differ, in no particular order. It reads memory only.
func (m *Manager) Differences() (all []Difference) {
	image := m.image.Load()
	for _, d := range m.dirs {
		for key, one := range d.differingReplicas.all() {
			if m.hostsReplica(image, key) {
				one.Topic = image.TopicByID(key.TopicID).Name
				all = append(all, one)
			}
		}
	}
	return all
}
