package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Controllers that start on empty directories begin a quorum together. A controller cannot know by itself whether its directory is the first
// or replaces one that was lost, and a voter that lost its log must not vote as if it had it. So it asks all the others, and
//
//	one has metadata in which this very directory votes     takes over the same beginning, and votes
//	one has other metadata                                  gets the metadata from the leader, without a vote
//	none has metadata, and this node has the lowest number  begins the metadata, with the directories of all as the voters
//	in all other cases                                      asks again
//
// A directory gets a new id whenever it is formatted. So the one that replaces a lost directory is never taken for it.

// Founder is what a controller says of itself to another that has no metadata.
type Founder struct {
	Voter
	Begun    bool   // it has metadata
	Snapshot []byte // what its metadata began with, as long as that is there
}

// Founding is what a controller without metadata does next.
type Founding uint8

// What follows from the answers of the controllers.
const (
	Asks   Founding = iota // asks again
	Begins                 // begins the metadata
	Takes                  // takes over how another one has begun it
	Joins                  // gets the metadata from the leader
)

// DecideFounding decides what a controller without metadata does. asked are the controllers that were asked, this one among them, and answers is what
// each has said, nil for nothing. With Takes it returns the snapshot to take over, with Asks the reason to wait.
func DecideFounding(me int32, directory kafka.DirectoryID, asked []string, answers []*Founder) (next Founding, snapshot []byte, why string) {
	next = Asks
	var silent []string
	for i, a := range answers {
		switch {
		case a == nil:
			silent = append(silent, asked[i])
		case a.Begun && votesIn(a.Snapshot, me, directory):
			return Takes, a.Snapshot, ""
		case a.Begun:
			next = Joins
		}
	}
	if next == Joins {
		return Joins, nil, ""
	}
	if len(silent) > 0 {
		return Asks, nil, "a new cluster begins when all of its controllers have started; no answer came from " + strings.Join(silent, ", ")
	}
	among, lowest := false, true
	for i, a := range answers {
		for j, b := range answers[:i] {
			if a.ID == b.ID && a.DirectoryID == b.DirectoryID {
				return Asks, nil, fmt.Sprintf("%s and %s are the same controller; a new cluster begins when controller.quorum.bootstrap.servers names each controller once", asked[j], asked[i])
			}
			if a.ID == b.ID {
				return Asks, nil, fmt.Sprintf("%s and %s both have the node.id %d", asked[j], asked[i], a.ID)
			}
		}
		among = among || a.ID == me && a.DirectoryID == directory
		lowest = lowest && a.ID >= me
	}
	switch {
	case !among:
		return Asks, nil, fmt.Sprintf("node %d is not among controller.quorum.bootstrap.servers (%s), and they have not begun a cluster yet", me, strings.Join(asked, ", "))
	case !lowest:
		return Asks, nil, "the controller with the lowest node.id begins the cluster"
	}
	return Begins, nil, ""
}

// votesIn reports whether a directory of a node is a voter in a snapshot.
func votesIn(snapshot []byte, node int32, directory kafka.DirectoryID) bool {
	if len(snapshot) == 0 {
		return false
	}
	content, err := parseSnapshot(snapshot)
	if err != nil {
		return false
	}
	v := voter(content.voters, node)
	return v != nil && v.VoterDirectoryID == directory
}

// FirstSnapshot reports whether a metadata.log.dir has metadata, and returns the snapshot that it began with, nil when that is gone.
func FirstSnapshot(fsys vfs.FS, metadataLogDir string) (begun bool, snapshot []byte, err error) {
	if begun, err = Begun(fsys, metadataLogDir); !begun || err != nil {
		return false, nil, err
	}
	snapshot, err = vfs.ReadFile(fsys, path.Join(Dir(metadataLogDir), SnapshotID{}.String()))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return true, snapshot, err
}

// FormatTogether creates the metadata log in a metadata.log.dir, with all controllers that answered as its voters.
func FormatTogether(fsys vfs.FS, metadataLogDir string, records []wire.Message, answers []*Founder) error {
	var voters []Voter
	for _, a := range answers {
		voters = append(voters, a.Voter)
	}
	slices.SortFunc(voters, func(a, b Voter) int { return int(a.ID) - int(b.ID) })
	return Format(fsys, metadataLogDir, records, voters)
}

// TakeSnapshot begins the metadata in a metadata.log.dir as another controller has begun it.
func TakeSnapshot(fsys vfs.FS, metadataLogDir string, snapshot []byte) error {
	dir := Dir(metadataLogDir)
	if err := fsys.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := fsys.SyncDir(metadataLogDir); err != nil {
		return err
	}
	first := SnapshotID{}
	_, err := placeSnapshot(fsys, dir, first, anyHead, vfs.WriteFileAtomic(fsys, path.Join(dir, first.String()+".part"), snapshot))
	return err
}
