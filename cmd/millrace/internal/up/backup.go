//go:build unix

package up

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	backups "github.com/millrace-io/millrace/cmd/millrace/internal/backup"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/node"
	"github.com/millrace-io/millrace/internal/admin/reporter"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	// backupBuffers holds the open pack, those that wait for the store, and one round of fetches.
	backupBuffers = 160 << 20
	// backupMemory is the backup's part of --memory: its buffers, its state and its garbage.
	backupMemory = 256 << 20
	// minBackupMemory is the smallest --memory that leaves a node enough in addition to that.
	minBackupMemory = backupMemory + 128<<20

	backupCheckTimeout = time.Minute      // for the first check of a new location
	backupRestartDelay = 30 * time.Second // after a failure
	lastPointTimeout   = 8 * time.Second  // Docker kills a container 10 seconds after the signal
)

var errNoLastPoint = errors.New("the last point is partial or missing")

// backupOptions are the flags for the backup.
type backupOptions struct{ location, keep, metrics string }

func (o *backupOptions) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&o.location, "backup", "",
		"back up to a `LOCATION`, a directory or s3://BUCKET/PREFIX; \"off\" disables the backup (default: the previous choice for this data directory)")
	f.StringVar(&o.keep, "backup-keep", "", "the `TIME` for which a restore point of the backup is kept (default: as before, or 7d)")
	f.StringVar(&o.metrics, "backup-metrics", "", "serve the backup's /metrics and /findings at `HOST:PORT`")
}

// localBackup is `backup run` inside the process of `up`. A nil one is no backup.
type localBackup struct {
	options     backup.Options
	location    string             // valid in any working directory
	isNew       bool               // the data directory does not remember the location yet
	reporter    *reporter.Reporter // it is not enrolled; see reports.go
	stopMetrics func()
	cancel      context.CancelFunc // nil before start
	running     sync.WaitGroup
}

// open returns the backup that the flags or the data directory name. It does not access the store.
func (o backupOptions) open(cmd *cobra.Command, log command.Logger, dir string) (*localBackup, error) {
	before, err := command.ReadBackupNote(dir)
	location := cmp.Or(o.location, before.Location, "off")
	switch {
	case o.location == "" && cmd.Flags().Changed("backup"):
		return nil, command.Usagef("--backup is empty; it is a directory, s3://BUCKET/PREFIX or off")
	case o.location == "" && err != nil:
		return nil, fmt.Errorf("%w; --backup LOCATION or --backup off replaces the file", err)
	case location == "off" && o.keep+o.metrics != "":
		return nil, command.Usagef("--backup-keep and --backup-metrics need --backup LOCATION")
	case location == "off":
		return nil, nil
	}
	b := &localBackup{options: backup.Options{Log: log.With("service", "backup"), Metrics: new(backup.Metrics),
		Prove: backup.DefaultProve, Topics: []string{backup.AllTopics}}} // it has no flag that could widen an inherited selection
	if o.keep != "" {
		if b.options.Keep, _ = amount.ParseDuration(o.keep); b.options.Keep < backup.MinKeep {
			return nil, command.Usagef("--backup-keep is %q; it is a day or more, such as 36h or 30d", o.keep)
		}
	}
	if b.options.Store, b.location, err = openStore(location, dir); err != nil {
		return nil, fmt.Errorf("--backup: %w; --backup off starts without a backup", err)
	}
	b.isNew, b.options.Existing = b.location != before.Location, o.location == ""
	if b.reporter, b.stopMetrics, err = backups.Watch(cmd, &b.options, "--backup-metrics", o.metrics); err != nil {
		return nil, fmt.Errorf("--backup-metrics: %w", cmp.Or(errors.Unwrap(err), err))
	}
	return b, nil
}

// openStore also returns the location, with an absolute path for a directory.
func openStore(location, dataDir string) (store.Store, string, error) {
	s, err := store.Open(location)
	if err != nil || !filepath.IsAbs(s.String()) {
		return s, location, err
	}
	if strings.HasPrefix(s.String()+"/", dataDir+"/") {
		return nil, "", fmt.Errorf("%s is inside the data directory, and would be lost with it", s)
	}
	return s, s.String(), nil
}

// check refuses a new location that cannot be read, or that belongs to another cluster. It skips a remembered location, because an
// outage of the store must not keep the nodes down.
func (b *localBackup) check(ctx context.Context, clusterID string) error {
	if b == nil || !b.isNew {
		return nil
	}
	if filepath.IsAbs(b.location) {
		if err := os.MkdirAll(b.location, 0o700); err != nil {
			return fmt.Errorf("--backup: %w", err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, backupCheckTimeout)
	defer cancel()
	switch found, err := format.Open(ctx, b.options.Store); {
	case errors.Is(err, format.ErrNoBackup):
	case err != nil:
		return fmt.Errorf("--backup: %w", err)
	case found.ClusterID != clusterID && found.ClusterID != "": // without an id the backup compares the topics
		return fmt.Errorf("%s has the backup of another cluster, %s; give --backup a new location. To bring that cluster back, "+
			"add --registry off --connect off, and then run `millrace backup restore --from %s`",
			b.options.Store, found.ClusterID, command.Quoted(b.location))
	}
	return nil
}

// remember stores the location for later starts and for `topic undelete`. Without a backup it forgets the location.
func (b *localBackup) remember(dir, clusterID string) error {
	if b == nil {
		return command.RemoveBackupNote(dir)
	}
	if !b.isNew {
		return nil
	}
	note := command.BackupNote{Location: b.location, ClusterID: clusterID}
	return (&nodeSecurity{dir: dir}).write(command.BackupFile, 0o600, note.Encode())
}

// start copies the cluster until Close.
func (b *localBackup) start(client []kgo.Opt) {
	if b == nil {
		return
	}
	var ctx context.Context
	ctx, b.cancel = context.WithCancel(context.Background())
	b.options.Client, b.options.StopTimeout = client, lastPointTimeout
	b.reporter.Start(client)
	release := node.ReserveMemory(backupBuffers)
	b.running.Go(func() {
		defer release()
		b.run(ctx)
	})
}

// run starts the backup again after a failure. It also does at a stop, for the last point.
func (b *localBackup) run(ctx context.Context) {
	o, hadPoints, complete := b.options, !b.isNew, false
	o.OnPoint = func(p backup.Progress) {
		if p.Number == 1 && hadPoints {
			// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
			o.Log.Warn("the backup location had no restore points, although a backup was expected there, so this is a new backup. If "+
				"the location is on a separate disk, check that the disk is mounted",
				"location", o.Store.String())
		}
		o.Existing = true // for a start after a failure
		hadPoints, complete = true, ctx.Err() != nil && p.Kind != format.Partial
	}
	for {
		switch err := backup.Run(ctx, o); {
		case err == nil && complete:
			return
		case ctx.Err() != nil:
			// Verdict: harmless.
			o.Log.Warn("the backup could not write a final restore point at shutdown, so it may lack the newest records until the next "+
				"start", "err", cmp.Or(err, errNoLastPoint))
			return
		case errors.Is(err, format.ErrNoBackup):
			// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
			o.Log.Error("the existing backup has disappeared from its directory or bucket. No restore points are written while the "+
				"backup waits for its location. If a disk is unmounted, mount it again. To begin a new backup instead, restart with "+
				"--backup LOCATION", "location", o.Store.String(), "err", err)
		default:
			// Verdict: harmless.
			o.Log.Error("the backup has failed, and will start again after a delay (in); no restore points are written until then",
				"location", o.Store.String(), "in", backupRestartDelay, "err", err)
		}
		_ = retry.Sleep(ctx, backupRestartDelay)
	}
}

// Close ends the backup. The nodes must still run.
func (b *localBackup) Close() {
	if b == nil {
		return
	}
	if b.cancel != nil {
		b.cancel()
	}
	b.running.Wait()
	b.reporter.Stop(nil)
	b.stopMetrics()
	b.options.Store.Close()
}

// greet prints the commands for the backup. flags are those with which a command reaches the cluster.
func (b *localBackup) greet(w io.Writer, dir, flags string) {
	if b == nil {
		return
	}
	if !command.IsDefaultDataDir(dir) {
		flags += " --from " + command.Quoted(b.location)
	}
	fmt.Fprintf(w, "The backup writes a point every %v. Later starts continue it, until --backup off.\n\n", backup.DefaultEvery)
	fmt.Fprintf(w, "  %s backup status %s\n", command.Invocation(), command.Quoted(b.location))
	fmt.Fprintf(w, "  %s topic undelete TOPIC%s\n\n", command.Invocation(), flags)
}
