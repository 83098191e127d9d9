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

// BootstrapPeer is what a controller says of itself to another that has no metadata.
type BootstrapPeer struct {
	Voter
	HasMetadata bool   // it has metadata
	Snapshot    []byte // what its metadata began with, as long as that is there
}

// BootstrapAction is what a controller without metadata does next.
type BootstrapAction uint8

// What follows from the answers of the controllers.
const (
	BootstrapRetry  BootstrapAction = iota // asks again
	BootstrapFormat                        // begins the metadata
	BootstrapAdopt                         // takes over how another one has begun it
	BootstrapJoin                          // gets the metadata from the leader
)

// DecideBootstrap decides what a controller without metadata does. asked are the controllers that were asked, this one among them, and answers is what
// each has said, nil for nothing. With BootstrapAdopt it returns the snapshot to take over, with BootstrapRetry the reason to wait.
func DecideBootstrap(me int32, directory kafka.DirectoryID, addresses []string, responses []*BootstrapPeer) (next BootstrapAction, snapshot []byte, why string) {
	next = BootstrapRetry
	var silent []string
	for i, a := range responses {
		switch {
		case a == nil:
			silent = append(silent, addresses[i])
		case a.HasMetadata && votesIn(a.Snapshot, me, directory):
			return BootstrapAdopt, a.Snapshot, ""
		case a.HasMetadata:
			next = BootstrapJoin
		}
	}
	if next == BootstrapJoin {
		return BootstrapJoin, nil, ""
	}
	if len(silent) > 0 {
		return BootstrapRetry, nil, "a new cluster begins when all of its controllers have started; no answer came from " + strings.Join(silent, ", ")
	}
	among, lowest := false, true
	for i, a := range responses {
		for j, b := range responses[:i] {
			if a.ID == b.ID && a.DirectoryID == b.DirectoryID {
				return BootstrapRetry, nil, fmt.Sprintf("%s and %s are the same controller; a new cluster begins when controller.quorum.bootstrap.servers names each controller once", addresses[j], addresses[i])
			}
			if a.ID == b.ID {
				return BootstrapRetry, nil, fmt.Sprintf("%s and %s both have the node.id %d", addresses[j], addresses[i], a.ID)
			}
		}
		among = among || a.ID == me && a.DirectoryID == directory
		lowest = lowest && a.ID >= me
	}
	switch {
	case !among:
		return BootstrapRetry, nil, fmt.Sprintf("node %d is not among controller.quorum.bootstrap.servers (%s), and they have not begun a cluster yet", me, strings.Join(addresses, ", "))
	case !lowest:
		return BootstrapRetry, nil, "the controller with the lowest node.id begins the cluster"
	}
	return BootstrapFormat, nil, ""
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
	if begun, err = HasMetadata(fsys, metadataLogDir); !begun || err != nil {
		return false, nil, err
	}
	snapshot, err = vfs.ReadFile(fsys, path.Join(Dir(metadataLogDir), SnapshotID{}.String()))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return true, snapshot, err
}

// FormatTogether creates the metadata log in a metadata.log.dir, with all controllers that answered as its voters.
func FormatTogether(fsys vfs.FS, metadataLogDir string, records []wire.Message, responses []*BootstrapPeer) error {
	var voters []Voter
	for _, a := range responses {
		voters = append(voters, a.Voter)
	}
	slices.SortFunc(voters, func(a, b Voter) int { return int(a.ID) - int(b.ID) })
	return Format(fsys, metadataLogDir, records, voters)
}

// AdoptFirstSnapshot begins the metadata in a metadata.log.dir as another controller has begun it.
func AdoptFirstSnapshot(fsys vfs.FS, metadataLogDir string, snapshot []byte) error {
	dir := Dir(metadataLogDir)
	if err := fsys.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := fsys.SyncDir(metadataLogDir); err != nil {
		return err
	}
	first := SnapshotID{}
	_, err := placeSnapshot(fsys, dir, first, acceptAnySnapshot, vfs.WriteFileAtomic(fsys, path.Join(dir, first.String()+".part"), snapshot))
	return err
}
