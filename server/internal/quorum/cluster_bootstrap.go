package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Controllers that start on empty directories bootstrap a quorum together. A controller cannot tell by itself whether its empty
// directory belongs to a new cluster or replaces a lost one, and a voter that has lost its log must not vote as if it still had it.
// So the controller queries all the others, and acts on their responses:
//
//	a peer's first snapshot lists this directory as a voter   adopt that snapshot, and vote
//	a peer has other metadata                                 fetch the metadata from the leader, as an observer
//	no peer has metadata, and this node has the lowest id     format the metadata log, with all directories as the voters
//	in all other cases                                        query again
//
// A directory gets a new id whenever it is formatted, so a replacement is never mistaken for the lost directory.

// BootstrapPeer is what a controller reports about itself to another controller that has no metadata.
type BootstrapPeer struct {
	Voter
	HasMetadata bool   // the controller has a metadata log
	Snapshot    []byte // the first snapshot of that log, or nil if retention has deleted it
}

// BootstrapAction is what a controller without metadata does next.
type BootstrapAction uint8

// The actions that DecideBootstrap chooses from.
const (
	BootstrapRetry  BootstrapAction = iota // query the controllers again
	BootstrapFormat                        // format the metadata log of a new cluster
	BootstrapAdopt                         // adopt the first snapshot of another controller
	BootstrapJoin                          // fetch the metadata from the leader
)

// DecideBootstrap decides what a controller without metadata does. addresses are the controllers that were queried, including this
// one, and responses[i] is the response of addresses[i], or nil if there was none. With BootstrapAdopt it also returns the snapshot
// to adopt, and with BootstrapRetry the reason for waiting.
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

// votesIn reports whether a snapshot lists the given node with the given directory as a voter.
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

// FirstSnapshot reports whether a metadata.log.dir has metadata, and returns the snapshot at offset 0, or nil if that
// no longer exists.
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

// FormatTogether creates the metadata log in a metadata.log.dir, with all controllers that responded as its voters.
func FormatTogether(fsys vfs.FS, metadataLogDir string, records []wire.Message, responses []*BootstrapPeer) error {
	var voters []Voter
	for _, a := range responses {
		voters = append(voters, a.Voter)
	}
	slices.SortFunc(voters, func(a, b Voter) int { return int(a.ID) - int(b.ID) })
	return Format(fsys, metadataLogDir, records, voters)
}

// AdoptFirstSnapshot initializes a metadata.log.dir with the first snapshot of another controller.
func AdoptFirstSnapshot(fsys vfs.FS, metadataLogDir string, snapshot []byte) error {
	dir := Dir(metadataLogDir)
	if err := fsys.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := fsys.SyncDir(metadataLogDir); err != nil {
		return err
	}
	first := SnapshotID{}
	_, err := finalizeSnapshot(fsys, dir, first, acceptAnySnapshot, vfs.WriteFileAtomic(fsys, path.Join(dir, first.String()+".part"), snapshot))
	return err
}
