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

	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// To a leader, a wrong bucket looks like one from which retention has deleted everything: consumers would skip the tiered records
// without an error. So a broker writes down where it has seen objects of its cluster, and does not start with another place that
// has none.

// locationFile lies in the first log directory. It has one line, tier.Settings.Location.
const locationFile = "millrace-object-storage"

// How long a listing may take: at a start with another location, and otherwise.
const (
	checkPatience = 10 * time.Second
	lookPatience  = time.Second
)

// tierLocation keeps that file.
type tierLocation struct {
	fs       vfs.FS
	file     string
	location string // by the settings
	log      *slog.Logger
	noted    atomic.Bool // the file has that location
}

func (s *Server) newTierLocation(n *node, settings tier.Settings) *tierLocation {
	return &tierLocation{fs: s.fs, file: filepath.Join(n.dirs.logs[0].Path, locationFile), location: settings.Location(), log: s.log}
}

// check returns an error if the broker had its objects elsewhere, and they have not been brought here.
func (l *tierLocation) check(t *tier.Tier, image *metadata.Image) error {
	text, err := vfs.ReadFile(l.fs, l.file)
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			l.log.Warn("cannot read where this broker had its object storage", "err", err)
		}
		return nil
	}
	before := strings.TrimSpace(string(text))
	l.noted.Store(before == l.location)
	if before == l.location || image.NumBrokers() > 0 && !controller.AnyTiered(image) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), checkPatience)
	defer cancel()
	used, err := t.Used(ctx)
	if used {
		l.note()
		return nil
	}
	found := "has no object of this cluster"
	if err != nil {
		found = fmt.Sprintf("cannot be listed (%v)", err)
	}
	return fmt.Errorf("this broker had its tiered records in %s, and its settings now name %s, which %s: "+
		"correct the settings, or copy the objects there; to give those records up, delete %s", before, l.location, found, l.file)
}

// note writes the file, once.
func (l *tierLocation) note() {
	if !l.noted.CompareAndSwap(false, true) {
		return
	}
	if err := vfs.WriteFileAtomic(l.fs, l.file, []byte(l.location+"\n")); err != nil {
		l.noted.Store(false)
		l.log.Warn("cannot write down where this broker has its object storage", "err", err)
	}
}

// look writes the file if other brokers have copied something. A broker that only follows copies nothing itself.
func (l *tierLocation) look(ctx context.Context, t *tier.Tier, image *metadata.Image) {
	if l.noted.Load() || !controller.AnyTiered(image) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lookPatience)
	defer cancel()
	if used, _ := t.Used(ctx); used { // after an error, the next look decides
		l.note()
	}
}
