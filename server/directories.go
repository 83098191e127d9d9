package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/vfs"
	"github.com/millrace-io/millrace/server/offline"
)

// claimedDirs is what claimDirectories found: the directories of the node, whose locks it holds now.
type claimedDirs struct {
	clusterID string
	logs      []replica.Dir // of log.dirs, those that are online
	metadata  kafka.DirectoryID
	// lost has a message with the cause for each log directory that is missing or has failed.
	lost []string
	// unusable has the errors of the same directories, by path.
	unusable map[string]error
	// unidentified has the completed properties of each directory whose meta.properties lacks the node id or the directory id, by path.
	unidentified map[string]offline.Properties
}

// claimDirectories locks every directory of the node, and checks which cluster and node it belongs to. The node starts without a log
// directory that is missing or has failed, but not without the metadata log directory.
func (s *instance) claimDirectories() (*claimedDirs, error) {
	format := s.cfg.FormatOptions()
	format.FS = s.fs
	if err := format.RefuseUnnamed(); err != nil {
		return nil, err
	}
	if s.autoFormat {
		if err := s.formatMissing(format); err != nil {
			return nil, err
		}
	}
	c := &claimedDirs{unusable: make(map[string]error), unidentified: make(map[string]offline.Properties)}
	var unformatted []string
	ids := make(map[kafka.DirectoryID]string)
	owner := "" // the directory that clusterID was read from
	for _, dir := range format.Directories() {
		isMetadata := dir == s.cfg.MetadataLogDir
		p, err := s.claim(format, dir)
		switch {
		case errors.Is(err, offline.ErrUnformatted):
			unformatted = append(unformatted, dir)
			continue
		case errors.Is(err, vfs.ErrLocked), err != nil && isMetadata && !errors.Is(err, fs.ErrNotExist), errors.Is(err, errForeign):
			return nil, err
		case errors.Is(err, fs.ErrNotExist) && (isMetadata || len(s.cfg.LogDirs) == 1):
			unformatted = append(unformatted, dir)
			continue
		case err != nil:
			// Verdict: harmless.
			s.log.Error("a log directory is offline, so its replicas are unavailable; repair the disk, and restart the node", logged.HasOwnFinding,
				"dir", dir, "err", err)
			c.unusable[dir] = err
			c.lost = append(c.lost, fmt.Sprintf("the log directory %s is offline: %v", dir, err))
			continue
		}
		if p.DirectoryID.IsZero() || p.NodeID < 0 { // formatted before KIP-858
			p.NodeID, p.DirectoryID = s.cfg.NodeID, cmp.Or(p.DirectoryID, kafka.NewUUID())
			c.unidentified[dir] = p
		}
		if c.clusterID == "" {
			c.clusterID, owner = p.ClusterID, dir
		}
		if p.ClusterID != c.clusterID {
			return nil, fmt.Errorf("%s belongs to the cluster %s, but %s to %s", owner, c.clusterID, dir, p.ClusterID)
		}
		if other, twice := ids[p.DirectoryID]; twice {
			return nil, fmt.Errorf("%s and %s have the same directory id %s: one is a copy of the other", other, dir, p.DirectoryID)
		}
		ids[p.DirectoryID] = dir
		if isMetadata {
			c.metadata = p.DirectoryID
		}
		if slices.Contains(s.cfg.LogDirs, dir) {
			c.logs = append(c.logs, replica.Dir{Path: dir, ID: p.DirectoryID})
		}
	}
	if len(unformatted) > 0 {
		return nil, s.unformattedError(unformatted, c.clusterID)
	}
	if s.cfg.Broker && len(c.logs) == 0 {
		return nil, fmt.Errorf("none of the log directories can be used: %s", strings.Join(c.lost, "; "))
	}
	s.announceTakeOver(c)
	// In the order of the configuration, whichever of them holds the metadata.
	slices.SortFunc(c.logs, func(a, b replica.Dir) int {
		return slices.Index(s.cfg.LogDirs, a.Path) - slices.Index(s.cfg.LogDirs, b.Path)
	})
	return c, nil
}

// announceTakeOver says in the log what happens to directories that Apache Kafka has used and this program has not.
func (s *instance) announceTakeOver(c *claimedDirs) {
	var taken []string
	for _, d := range c.logs {
		if logdir.FromKafka(s.fs, d.Path) {
			taken = append(taken, d.Path)
		}
	}
	if len(taken) > 0 {
		s.log.Info("taking over the log directories of a stopped Apache Kafka broker in place, with their topics, groups and "+
			"configuration. To return to Kafka, use `millrace storage export`; only a single-node cluster can start Kafka on the same "+
			"directories again", "dirs", strings.Join(taken, ","), "cluster", c.clusterID)
	}
}

// errForeign marks the error for a directory that belongs to another node or cluster.
var errForeign = errors.New("not this node's directory")

// foreignError is an error of class errForeign with a sentence of its own.
type foreignError struct{ error }

func (foreignError) Is(target error) bool { return target == errForeign }

// claim locks one directory and reads whose it is.
func (s *instance) claim(o offline.FormatOptions, dir string) (offline.Properties, error) {
	if _, err := s.fs.Stat(dir); err != nil {
		return offline.Properties{}, err // a disk that is not mounted must not be made up for
	}
	lock, err := offline.Lock(s.fs, dir)
	if err != nil {
		return offline.Properties{}, err
	}
	s.onClose("the lock of "+dir, func(context.Context) error { return lock.Close() })
	p, err := offline.ReadProperties(s.fs, dir)
	if err != nil {
		return p, err
	}
	if err := cmp.Or(o.RefuseZooKeeper(dir), p.Check(dir, "", s.cfg.NodeID)); err != nil {
		return p, foreignError{err}
	}
	return p, nil
}

// identifyDirectories stores the ids of directories that were formatted before KIP-858. The caller has read the metadata, which is
// the last step that refuses a start because of the directories.
func (s *instance) identifyDirectories(c *claimedDirs) error {
	for dir, p := range c.unidentified {
		if err := offline.WriteProperties(s.fs, dir, p); err != nil {
			return err
		}
	}
	return nil
}

// formatMissing formats what is not formatted: for the cluster of the other directories, else for a new one.
func (s *instance) formatMissing(o offline.FormatOptions) error {
	o.IgnoreFormatted = true
	if s.founds {
		o.ClusterID = s.formatFor
		o.Joins = len(s.cfg.Voters) == 0 && len(s.cfg.ControllerServers) > 0 // the metadata begins later, see found
	}
	var missing []string
	for _, d := range offline.Inspect(o) {
		if err := o.RefuseZooKeeper(d.Path); err != nil {
			return err
		}
		switch {
		case errors.Is(d.Problem, offline.ErrUnformatted):
			missing = append(missing, d.Path)
		case s.founds && d.Problem == nil:
			if err := d.Check(d.Path, o.ClusterID, s.cfg.NodeID); err != nil {
				return foreignError{err}
			}
		case o.ClusterID == "":
			o.ClusterID = d.ClusterID
		}
	}
	if err := s.checkCluster(missing); err != nil || len(missing) == 0 {
		return err
	}
	if o.ClusterID == "" {
		o.ClusterID = cmp.Or(s.formatFor, kafka.NewUUID().String())
	}
	formatted, err := offline.Format(o)
	for _, dir := range formatted {
		s.log.Info("formatted a storage directory", "dir", dir, "cluster", o.ClusterID)
	}
	return err
}

// unformattedError says which directories are not formatted, and the command that formats them.
func (s *instance) unformattedError(dirs []string, clusterID string) error {
	file := s.cfg.Source
	if file == "" {
		file = "FILE.properties"
	}
	command := "millrace storage format --config " + file
	if s.cfg.Controller && len(s.cfg.Voters) == 0 { // the voters will be kept in the log
		if len(s.cfg.ControllerServers) > 1 {
			return fmt.Errorf("the directory %s is not formatted, and the node is one of several controllers: `%s` with --cluster-id, and with --initial-controllers for a new cluster or --no-initial-controllers for one that runs, formats it", strings.Join(dirs, ", "), command)
		}
		command += " --standalone"
	}
	if clusterID != "" { // others are formatted: these must become the same cluster's
		command += " --cluster-id " + clusterID + " --ignore-formatted"
	}
	where := ""
	if clusterID == "" && (!s.cfg.Controller || len(s.cfg.Voters) > 1) {
		command += " --cluster-id ID"
		where = ", with the ID of the node's cluster, which `millrace cluster status` shows"
	}
	if len(dirs) == 1 {
		return fmt.Errorf("the directory %s is not formatted; this formats it%s: %s", dirs[0], where, command)
	}
	return fmt.Errorf("the directories %s are not formatted; this formats them%s: %s", strings.Join(dirs, ", "), where, command)
}
