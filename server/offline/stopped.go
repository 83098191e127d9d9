package offline

import (
	"bytes"
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quorum"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// stopped is a stopped node of Kafka or Millrace, as read from its directories.
type stopped struct {
	clusterID string
	nodeID    int32
	dirs      []*stoppedDir
	metadata  *stoppedDir // the one that holds the metadata log
	image     *metadata.Image
	stored    *quorum.StoredState
}

// stoppedDir is one of its directories.
type stoppedDir struct {
	path  string
	id    kafka.DirectoryID
	logs  []string // names of the directories of partitions, and of strays
	had   []string // the same before an interrupted import moved some
	clean bool
	epoch int64 // of the broker that stopped cleanly
	// holds is true for a log directory, and false for a directory that has only the metadata log. A log directory has logs, or had them before
	// an interrupted import moved them.
	holds  bool
	floors floors // set by whole
}

const startsCheckpoint = "log-start-offset-checkpoint"

// checkpoints are Kafka's files in a log directory that store one offset for each partition.
var checkpoints = []string{"recovery-point-offset-checkpoint", "replication-offset-checkpoint", startsCheckpoint, "cleaner-offset-checkpoint"}

// openStopped reads the directories of a node that is known to be stopped, since the caller holds their locks.
func openStopped(fsys vfs.FS, dirs []string) (*stopped, error) {
	s := &stopped{nodeID: kafka.NoNode}
	for _, dir := range dirs {
		p, err := ReadProperties(fsys, dir)
		if errors.Is(err, ErrUnformatted) {
			return nil, fmt.Errorf("%s is no log directory of a node: it has no %s", dir, propertiesFile)
		}
		if err != nil {
			return nil, err
		}
		if p.ClusterID == "" || p.NodeID < 0 {
			return nil, fmt.Errorf("%s was written by a Kafka that kept its metadata in ZooKeeper; move that cluster to KRaft first", dir)
		}
		if s.clusterID == "" {
			s.clusterID, s.nodeID = p.ClusterID, p.NodeID
		}
		if p.ClusterID != s.clusterID || p.NodeID != s.nodeID {
			return nil, fmt.Errorf("%s belongs to node %d of the cluster %s, but %s to node %d of %s: name the directories of one node", dirs[0], s.nodeID, s.clusterID, dir, p.NodeID, p.ClusterID)
		}
		d := &stoppedDir{path: dir, id: p.DirectoryID}
		if d.epoch, d.clean, err = commitlog.ReadCleanShutdown(fsys, dir); err != nil {
			return nil, err
		}
		if err := d.list(fsys); err != nil {
			return nil, err
		}
		_, err = fsys.Stat(path.Join(dir, checkpoints[0]))
		d.holds = err == nil || d.clean || len(d.logs) > 0
		if _, err := fsys.Stat(quorum.Dir(dir)); err == nil {
			if s.metadata != nil {
				return nil, fmt.Errorf("%s and %s both hold a metadata log", s.metadata.path, dir)
			}
			s.metadata = d
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		s.dirs = append(s.dirs, d)
	}
	return s, nil
}

// list finds the partitions in a directory. It leaves out deleted logs and partial copies.
func (d *stoppedDir) list(fsys vfs.FS) error {
	entries, err := fsys.ReadDir(d.path)
	if err != nil {
		return err
	}
	for _, e := range entries {
		tp, isLog := commitlog.ParseDirName(e.Name())
		if e.IsDir() && (isLog && tp.Topic != kafka.MetadataTopic || strings.HasSuffix(e.Name(), commitlog.StrayDirSuffix)) {
			d.logs = append(d.logs, e.Name())
		}
	}
	slices.Sort(d.logs)
	return nil
}

// replay reads the metadata log, which lies in the directory given.
func (s *stopped) replay(fsys vfs.FS, metadataLogDir string) (err error) {
	loader := metadata.NewLoader()
	if s.stored, err = quorum.ReadStored(fsys, metadataLogDir, loader); err != nil {
		return fmt.Errorf("the metadata log in %s cannot be taken over: %w", quorum.Dir(metadataLogDir), err)
	}
	s.image = loader.Image()
	return nil
}

// check says what of the node cannot be served by one node of this version.
func (s *stopped) check() error {
	supported := metadata.KafkaFeatures()
	features := s.image.Features()
	for _, name := range slices.Sorted(maps.Keys(features)) {
		level := features[name]
		if r, known := supported[name]; level != 0 && (!known || level > r.Max || level < r.Min) {
			return fmt.Errorf("the cluster has the feature %s at level %d; this version knows %s", name, level, knownLevels(known, r))
		}
	}
	if voters := s.voters(); len(voters) > 1 || len(voters) == 1 && voters[0] != s.nodeID {
		return fmt.Errorf("the metadata quorum has the voters %v; this version runs a quorum of one: move the cluster to a single controller, node %d, first", voters, s.nodeID)
	}
	for t := range s.image.Topics() {
		for number, p := range t.Partitions {
			if len(p.Replicas) != 1 || p.Replicas[0] != s.nodeID {
				return fmt.Errorf("%s-%d has replicas on the nodes %v; this version runs single nodes: move all partitions to node %d, with one replica each, first", t.Name, number, p.Replicas, s.nodeID)
			}
		}
	}
	return s.checkDirectories()
}

func knownLevels(known bool, r metadata.FeatureRange) string {
	if !known {
		return "no such feature"
	}
	return fmt.Sprintf("levels %d to %d", r.Min, r.Max)
}

// voters are the nodes that agree on the metadata, as far as the log says.
func (s *stopped) voters() (ids []int32) {
	switch {
	case s.stored.Voters != nil:
		for _, v := range s.stored.Voters.Voters {
			ids = append(ids, v.VoterID)
		}
	case s.stored.Leader != nil:
		for _, v := range s.stored.Leader.Voters {
			ids = append(ids, v.VoterID)
		}
	}
	return ids
}

// checkDirectories sees that no partition lies in a log directory that was not named.
func (s *stopped) checkDirectories() error {
	for t := range s.image.Topics() {
		for number, p := range t.Partitions {
			if err := s.checkDirectory(kafka.TopicPartition{Topic: t.Name, Partition: int32(number)}, p); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *stopped) checkDirectory(tp kafka.TopicPartition, p *metadata.Partition) error {
	id, ok := p.Directory(s.nodeID)
	if ok && !kafka.IsReservedDirectory(id) && !slices.ContainsFunc(s.dirs, func(d *stoppedDir) bool { return d.id == id }) {
		return fmt.Errorf("%s lies in the log directory with the id %s, which is not among those named: "+
			"name all directories of the node", tp, id)
	}
	return nil
}

// A landing is where one of the node's directories goes.
type landing struct {
	from *stoppedDir
	to   string
}

// lay decides where each directory goes. The one with the metadata goes to the new metadata directory, if that may hold
// logs; the others get a target each as long as there are any, and then share those that hold the fewest.
func (s *stopped) lay(logDirs []string, metadataLogDir string) []landing {
	holds := map[string]int{}
	var all []landing
	assign := func(d *stoppedDir, to string) {
		all = append(all, landing{d, to})
		holds[to]++
	}
	if s.metadata != nil && slices.Contains(logDirs, metadataLogDir) {
		assign(s.metadata, metadataLogDir)
	}
	for _, d := range s.dirs {
		if len(all) > 0 && all[0].from == d {
			continue
		}
		assign(d, slices.MinFunc(logDirs, func(a, b string) int { return cmp.Compare(holds[a], holds[b]) }))
	}
	return all
}

// directoryIDs gives every target the id of the first directory that goes there, so that the replicas in it stay where the
// metadata says that they are; a target that gets none has a new one. A quorum that keeps its voters in its log names the
// directory of its metadata.
func (s *stopped) directoryIDs(landings []landing, targets []string, metadataLogDir string) map[string]kafka.DirectoryID {
	ids := map[string]kafka.DirectoryID{}
	used := map[kafka.DirectoryID]bool{}
	give := func(dir string, id kafka.DirectoryID) {
		if _, has := ids[dir]; !has && !id.IsZero() && !used[id] {
			ids[dir], used[id] = id, true
		}
	}
	if s.stored.Voters != nil && s.metadata != nil {
		give(metadataLogDir, s.metadata.id)
	}
	for _, l := range landings {
		give(l.to, l.from.id)
	}
	for _, dir := range targets {
		if _, has := ids[dir]; !has {
			ids[dir] = kafka.NewUUID()
		}
	}
	return ids
}

// changes maps the ids of directories that were merged into another to the id of that one.
func (s *stopped) changes(landings []landing, ids map[string]kafka.DirectoryID) map[kafka.DirectoryID]kafka.DirectoryID {
	now := map[kafka.DirectoryID]kafka.DirectoryID{}
	for _, l := range landings {
		if id := ids[l.to]; id != l.from.id && l.from.holds {
			now[l.from.id] = id
		}
	}
	return now
}

// twice returns an error when a log lies in two of the directories.
func (s *stopped) twice() error {
	in := map[string]string{}
	for _, d := range s.dirs {
		for _, name := range d.logs {
			if other, ok := in[name]; ok {
				return fmt.Errorf("%s lies in %s and in %s; if the node was moving it between them, start the node and stop it cleanly, "+
					"and otherwise move away the one that is not wanted", name, other, d.path)
			}
			in[name] = d.path
		}
	}
	return nil
}

// assignedDirectory returns the log directory that the metadata names for a replica.
func assignedDirectory(image *metadata.Image, node int32, tp kafka.TopicPartition) (id kafka.DirectoryID, known bool) {
	if p := image.Topic(tp.Topic).Partition(tp.Partition); p != nil {
		id, known = p.Directory(node)
	}
	return id, known && !kafka.IsReservedDirectory(id)
}

// hasLeft reports whether a partition is in another directory than d, whose checkpoints may still list an earlier log of that name.
func (s *stopped) hasLeft(d *stoppedDir, tp kafka.TopicPartition) bool {
	hasLog := func(d *stoppedDir) bool {
		_, found := slices.BinarySearch(d.logs, tp.String())
		_, moved := slices.BinarySearch(d.had, tp.String())
		return found || moved
	}
	if hasLog(d) {
		return false
	}
	id, known := assignedDirectory(s.image, s.nodeID, tp)
	return known && id != d.id || slices.ContainsFunc(s.dirs, hasLog)
}

// checkpoint returns the entries of a checkpoint of d, whose logs have arrived in the directory to.
func (d *stoppedDir) checkpoint(fsys vfs.FS, name, to string) (entries []commitlog.CheckpointEntry, err error) {
	if name != startsCheckpoint {
		return logdir.ReadCheckpoint(fsys, path.Join(d.path, name))
	}
	starts, _, err := logdir.ReadLogStartOffsets(fsys, d.path)
	for tp := range starts {
		id, _ := commitlog.ReadPartitionMetadata(fsys, path.Join(to, tp.String())) // without it the name decides
		if start, known := starts.Of(tp, id); known {
			entries = append(entries, commitlog.CheckpointEntry{Partition: tp, Offset: start})
		}
	}
	slices.SortFunc(entries, func(a, b commitlog.CheckpointEntry) int {
		return cmp.Or(cmp.Compare(a.Partition.Topic, b.Partition.Topic), cmp.Compare(a.Partition.Partition, b.Partition.Partition))
	})
	return entries, err
}

// writeCheckpoints joins Kafka's checkpoints of the directories that go to one target. The marker of a clean stop stays
// only where all of them have one.
func (s *stopped) writeCheckpoints(fsys vfs.FS, from []*stoppedDir, to string) error {
	from = slices.DeleteFunc(slices.Clone(from), func(d *stoppedDir) bool { return !d.holds })
	clean, epoch := true, int64(-1)
	for _, d := range from {
		clean, epoch = clean && d.clean, max(epoch, d.epoch)
	}
	for _, name := range checkpoints {
		var all []commitlog.CheckpointEntry
		found := false
		for _, d := range from {
			file := path.Join(d.path, name)
			if _, err := fsys.Stat(file); errors.Is(err, fs.ErrNotExist) {
				continue
			}
			found = true
			entries, err := d.checkpoint(fsys, name, to)
			if err != nil {
				return err
			}
			entries = slices.DeleteFunc(entries, func(e commitlog.CheckpointEntry) bool { return s.hasLeft(d, e.Partition) })
			all = append(all, entries...)
		}
		if !found {
			continue
		}
		if err := commitlog.WriteCheckpoint(fsys, path.Join(to, name), all); err != nil {
			return err
		}
	}
	if clean && len(from) > 0 {
		return commitlog.WriteCleanShutdown(fsys, to, epoch)
	}
	return nil
}

// kafkaRecords returns the records of an image without those that Kafka does not know. told describes what was left out.
func (s *stopped) kafkaRecords(moved map[kafka.DirectoryID]kafka.DirectoryID) (records func(yield func([]byte) bool), batches []string) {
	for r := range metadata.SnapshotRecords(s.image) {
		if m, ok := r.Message.(*wire.ConfigRecord); ok && ofLink(m) {
			if m.Name == kafka.LinkServers { // the other settings may be secrets
				batches = append(batches, fmt.Sprintf("the link %s, which Kafka does not have", m.ResourceName))
			}
		} else if ok && isExtension(m.Name) && !ofNewCluster(m) {
			batches = append(batches, fmt.Sprintf("the setting %s=%s of %s, which Kafka does not have", m.Name, *m.Value, resourceText(m)))
		}
	}
	return func(yield func([]byte) bool) {
		var buffer []byte
		for r := range metadata.SnapshotRecords(s.image) {
			switch m := r.Message.(type) {
			case *wire.ConfigRecord:
				if isExtension(m.Name) || ofLink(m) || isNote(m) {
					continue
				}
			case *wire.FeatureLevelRecord:
				if m.Name == metadata.MillraceFeature {
					continue
				}
			case *wire.TopicRecord:
				m.Born = 0
			case *wire.PartitionRecord:
				m.Directories = renamed(m.Directories, moved)
				metadata.LinkCopy{}.WriteToRecord(m)
			case *wire.RegisterBrokerRecord:
				m.Features = slices.DeleteFunc(m.Features, func(f wire.RegisterBrokerRecordFeatures) bool { return f.Name == metadata.MillraceFeature })
				m.LogDirs = slices.Compact(slices.SortedFunc(slices.Values(renamed(m.LogDirs, moved)), func(a, b kafka.DirectoryID) int { return bytes.Compare(a[:], b[:]) }))
				if m.CordonedLogDirs != nil {
					m.CordonedLogDirs = renamed(m.CordonedLogDirs, moved)
				}
			}
			buffer = wire.AppendMetadataRecord(buffer[:0], r.Message, r.Version)
			if !yield(buffer) {
				return
			}
		}
	}, batches
}

// renamed is a list of directories with those that moved under the ids of where they are now. The list that is given
// belongs to the image.
func renamed(ids []kafka.DirectoryID, moved map[kafka.DirectoryID]kafka.DirectoryID) []kafka.DirectoryID {
	ids = slices.Clone(ids)
	for i, id := range ids {
		if to, ok := moved[id]; ok {
			ids[i] = to
		}
	}
	return ids
}

// isNote reports whether a setting is one that the controller keeps for itself.
func isNote(m *wire.ConfigRecord) bool {
	return m.Name == metadata.TierPeriodKey || kafka.ResourceType(m.ResourceType) == kafka.ResourceBroker && m.ResourceName == metadata.NotesBroker
}

//go:embed extensions.txt
var extensionList string

var extensions = strings.Fields(extensionList[strings.IndexByte(extensionList, '\n'):]) // the first line is a comment

// isExtension reports whether Apache Kafka lacks a setting of a topic, a broker or a group.
func isExtension(name string) bool {
	return slices.Contains(extensions, name) || copyrules.IsLinkKey(name)
}

// ofNewCluster reports whether a setting is the one that every new cluster stores by itself. No user will miss it.
func ofNewCluster(m *wire.ConfigRecord) bool { return m.Name == "balance.mode" && *m.Value == "needed" }

func resourceText(m *wire.ConfigRecord) string {
	kind := fmt.Sprintf("resource type %d", m.ResourceType)
	switch kafka.ResourceType(m.ResourceType) {
	case kafka.ResourceTopic:
		kind = "topic"
	case kafka.ResourceBroker:
		kind = "broker"
	case kafka.ResourceGroup:
		kind = "group"
	}
	return kind + " " + m.ResourceName
}
