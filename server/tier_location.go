package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// To a leader, a wrong bucket looks like one from which retention has deleted everything: consumers would skip the tiered records
// without an error. So a broker writes down where it has seen objects of its cluster, and does not start with another location that
// has none. The metadata has the location too, for brokers on new disks (sharedLocation). A broker that runs with another location
// all the same refuses the reads of the objects that it lacks (tier.Options.LocationDiffers).

// locationFile has one line, tier.Settings.Location. It lies in every log directory, because disks fail and are added.
const locationFile = "millrace-object-storage"

// The timeouts for listing the bucket: checkTimeout when the broker starts with a changed location, and listTimeout otherwise.
const (
	checkTimeout = 10 * time.Second
	listTimeout  = time.Second
)

// tierLocation maintains the locationFile of each log directory.
type tierLocation struct {
	fs       vfs.FS
	files    []string
	location string // the configured location
	log      *slog.Logger
	noted    atomic.Bool // the files have that location
	moved    bool        // the files named another location at startup, and no topic was tiered
}

func (s *instance) newTierLocation(n *node, settings tier.Settings) *tierLocation {
	l := &tierLocation{fs: s.fs, location: settings.Location(), log: s.log}
	for _, dir := range n.dirs.logs {
		l.files = append(l.files, filepath.Join(dir.Path, locationFile))
	}
	return l
}

// check returns an error if the broker's objects were stored at another location and have not been moved to the configured one.
func (l *tierLocation) check(t *tier.Tier, image *metadata.Image) error {
	var (
		before string
		others []string // the files that name another location
		same   int
	)
	for _, file := range l.files {
		text, err := vfs.ReadFile(l.fs, file)
		switch named := strings.TrimSpace(string(text)); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			// Verdict: harmless.
			l.log.Warn("the broker cannot read the file that stores its tiered storage bucket and prefix. An accidental change of "+
				"those settings may go undetected. Check the disk",
				logged.TierLocationUnreadable, "file", file, "err", err)
		case named == l.location:
			same++
		default:
			before, others = named, append(others, file)
		}
	}
	l.noted.Store(same == len(l.files))
	if len(others) == 0 {
		return nil
	}
	if image.NumBrokers() > 0 && !controller.AnyTiered(image) {
		l.forget(others)
		l.moved = true
		return nil
	}
	if found := l.probe(t); found != "" {
		return fmt.Errorf("this broker had its tiered records in %s, and its settings now name %s, which %s: "+
			"correct the settings, or copy the objects there; to give those records up, delete %s",
			before, l.location, found, strings.Join(others, " and "))
	}
	return nil
}

// probe notes the location if it has objects of the cluster. Otherwise it returns the end of a sentence about it.
func (l *tierLocation) probe(t *tier.Tier) string {
	ctx, cancel := context.WithTimeout(context.Background(), checkTimeout)
	defer cancel()
	switch used, err := t.Used(ctx); {
	case err != nil:
		return fmt.Sprintf("cannot be listed (%v)", err)
	case !used:
		return "has no object of this cluster"
	}
	l.note()
	return ""
}

// forget removes files that name a location where no topic has records. They would refuse a start as soon as a topic is tiered again.
func (l *tierLocation) forget(files []string) {
	for _, file := range files {
		if err := l.fs.Remove(file); err != nil {
			// Verdict: harmless.
			l.log.Warn("the broker cannot delete an obsolete file that names its previous tiered storage bucket and prefix. A later "+
				"start may fail because of this file. The file holds no records; delete the file by hand", logged.TierLocationNotRemoved, "file", file, "err", err)
		}
	}
}

// note writes the files, once. It tries again only if it could write none.
func (l *tierLocation) note() {
	if !l.noted.CompareAndSwap(false, true) {
		return
	}
	written := false
	for _, file := range l.files {
		if err := vfs.WriteFileAtomic(l.fs, file, []byte(l.location+"\n")); err != nil {
			// Verdict: harmless.
			l.log.Warn("the broker cannot write the file that stores its tiered storage bucket and prefix. An accidental change of "+
				"those settings may go undetected. Check the disk",
				logged.TierLocationNotWritten, "file", file, "err", err)
			continue
		}
		written = true
	}
	l.noted.Store(written)
}

// sync writes the files if other brokers have copied something. A broker that only follows copies nothing itself.
func (l *tierLocation) sync(ctx context.Context, t *tier.Tier, image *metadata.Image) {
	if l.noted.Load() || !controller.AnyTiered(image) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	if used, _ := t.Used(ctx); used { // after an error, the next check decides
		l.note()
	}
}

// sharedLocation compares a broker's location with the one in the metadata. It implements broker.ObjectStorage.
type sharedLocation struct {
	*tierLocation
	tier *tier.Tier
	node *node
	// announced says that the metadata has had this location since the start. Without it: 1. two brokers reach one bucket through
	// different endpoints, 2. each heartbeat replaces the other's location. Only the goroutine of the heartbeats touches it.
	announced bool
	// sawOther says that the metadata has had another location since the start. Without it: 1. this broker uploads a segment to a wrong
	// prefix, 2. it announces that location, 3. it leads another partition, and takes its missing objects for deleted ones.
	sawOther atomic.Bool
}

// differs is tier.Options.LocationDiffers.
func (l *sharedLocation) differs() bool {
	return l.other(l.node.loader.Image()) != "" || l.sawOther.Load()
}

// other returns the location of the cluster's tiered topics if this broker has another one, or "".
func (l *sharedLocation) other(image *metadata.Image) string {
	if other := image.ObjectStorage(); other != l.location && other != "" && controller.AnyTiered(image) {
		return other
	}
	return ""
}

// Admit refuses a broker on new disks whose store lacks the cluster's objects. One with replicas has passed check, or its operator has
// deleted the files to give the records up.
func (l *sharedLocation) Admit(image *metadata.Image) error {
	other := l.other(image)
	if other == "" || l.noted.Load() || l.node.replicas.HasLogs() {
		return nil
	}
	if found := l.probe(l.tier); found != "" {
		return fmt.Errorf("the cluster has its tiered records in %s, and this broker's settings name %s, which %s: "+
			"correct the settings, or copy the objects there; to start all the same, write the line %q into %s",
			other, l.location, found, l.location, strings.Join(l.files, " and "))
	}
	return nil
}

// Announce returns the location from when it is known to be in use until the metadata has it.
func (l *sharedLocation) Announce(image *metadata.Image) string {
	if l.other(image) != "" {
		l.sawOther.Store(true)
	}
	l.announced = l.announced || image.ObjectStorage() == l.location
	if l.announced || !l.noted.Load() && !l.moved {
		return ""
	}
	return l.location
}

// report raises a finding while another broker uses another location. The endpoint does not count, since a bucket can have several.
func (l *sharedLocation) report(_ context.Context, r *finding.Round) error {
	if other := l.other(l.node.loader.Image()); other != "" && !tier.SamePath(other, l.location) {
		r.See(finding.TierLocationsDiffer, finding.NodeSubject(l.node.nodeID),
			fmt.Sprintf("node %d keeps tiered segments in %s, and another broker has stored some in %s", l.node.nodeID, l.location, other))
	}
	return nil
}
