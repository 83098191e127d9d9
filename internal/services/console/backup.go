package console

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// These constants bound how long the backup's status is cached. Each refresh lists the backup storage, and object stores charge for that.
const minBackupFresh, maxBackupFresh = 5 * time.Second, 5 * time.Minute

var errBackup = fault{http.StatusBadGateway, "BACKUP_UNREADABLE"}

func (c *Console) backupRoutes() []route {
	return []route{
		jsonRoute("GET /api/backup", anyRight, c.getBackup),
		jsonRoute("GET /api/topics/{topic}/backup", viewTopic, c.getTopicBackup),
	}
}

// backupStatus is the state of a backup at a time.
type backupStatus struct {
	backup.Status
	asOf    time.Time
	service string // the name under which a backup to this location reports to the cluster
}

// backupView is a backup as one user may see it. Times are in milliseconds since 1970.
type backupView struct {
	Configured bool `json:"configured"`
	// State is that of the backup in the cluster's list of services, as `cluster status` prints it, or null if the list lacks it.
	State   *finding.ServiceState `json:"state"`
	AsOf    int64                 `json:"asOf"`
	Oldest  *backupPoint          `json:"oldest"`
	Newest  *backupPoint          `json:"newest"`
	Loose   *backupPoint          `json:"loose"` // the newest restore point that is exact, or loose (may have incomplete transactions)
	Exact   *backupPoint          `json:"exact"`
	KeepMs  int64                 `json:"keepMs"`
	Damaged bool                  `json:"damaged"`
	Warned  bool                  `json:"warned"`
	Deleted []deletedTopic        `json:"deleted"`
	Details *backupDetails        `json:"details"`
}

// backupPoint is a restore point.
type backupPoint struct {
	Time int64       `json:"time"`
	Kind format.Kind `json:"kind"`
}

type deletedTopic struct {
	Name   string `json:"name"`
	Time   int64  `json:"time"`
	Exists bool   `json:"exists"` // a topic has this name again
}

// backupDetails can name any topic, group or user, so it is shown only if seesBackupDetails allows it.
type backupDetails struct {
	Location string   `json:"location"`
	Topics   int      `json:"topics"`
	Groups   int      `json:"groups"`
	Bytes    int64    `json:"bytes"`
	Missed   int64    `json:"missed"`
	LockMs   int64    `json:"objectLockMs"`
	Reasons  []string `json:"reasons,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	Faults   []string `json:"faults,omitempty"`
}

func (r *call) seesBackupDetails() bool {
	return r.overseesTopics() && r.may(viewGroup, "")
}

func backupPointOf(h format.Header) *backupPoint {
	if h.Number == 0 {
		return nil
	}
	return &backupPoint{h.Time.UnixMilli(), h.Kind}
}

// readBackup reads from the backup's store through a cache. A location without a backup gives the zero value.
func readBackup[T any](c *Console, r *call, cache *cached[T], read func(context.Context, store.Store) (T, error)) (T, error) {
	response, err := cache.getWithin(r.Context(), c.refreshes, minBackupFresh, maxBackupFresh, func(ctx context.Context) (none T, _ error) {
		s, err := store.Open(c.cfg.Backup)
		if err != nil {
			return none, err
		}
		defer s.Close()
		return read(ctx, s)
	})
	switch {
	case err == nil || errors.Is(err, format.ErrNoBackup):
		return response, nil
	case r.seesBackupDetails():
		return response, errBackup.with("The backup cannot be read: %v.", err)
	}
	return response, errBackup.with("The backup cannot be read.")
}

func readBackupStatus(ctx context.Context, from store.Store) (backupStatus, error) {
	now := time.Now()
	s, err := backup.ReadStatus(ctx, from)
	if err != nil {
		return backupStatus{}, err
	}
	return backupStatus{*s, now, finding.BackupKind + "/" + from.String()}, nil
}

// backupOfCluster returns the backup, and the cluster that it must belong to.
func (c *Console) backupOfCluster(r *call) (s backupStatus, m kadm.Metadata, err error) {
	if s, err = readBackup(c, r, &c.backup, readBackupStatus); err == nil {
		m, err = c.cluster(r.Context())
	}
	if err == nil && s.ClusterID != "" && s.ClusterID != m.Cluster {
		err = errBackup.with("backup.url names the backup of another cluster, %s.", s.ClusterID)
	}
	return s, m, err
}

func (c *Console) getBackup(r *call) (any, error) {
	if c.cfg.Backup == "" {
		return backupView{Deleted: []deletedTopic{}}, nil
	}
	s, m, err := c.backupOfCluster(r)
	if err != nil {
		return nil, err
	}
	v := backupView{Configured: true, AsOf: max(s.asOf.UnixMilli(), 0), KeepMs: s.Keep.Milliseconds(), Deleted: []deletedTopic{},
		Oldest: backupPointOf(s.Oldest), Newest: backupPointOf(s.Newest), Loose: backupPointOf(s.Loose), Exact: backupPointOf(s.Exact),
		Damaged: len(s.Faults) > 0, Warned: len(s.Warnings) > 0 || s.Missed > 0}
	v.State = c.serviceState(r.ctx, s.service)
	listed := map[string]bool{} // `topic undelete` takes the last topic of a name
	for _, d := range slices.Backward(s.Deleted) {
		if !listed[d.Name] && r.may(viewTopic, d.Name) {
			listed[d.Name], v.Deleted = true, append(v.Deleted, deletedTopic{d.Name, d.Time.UnixMilli(), m.Topics.Has(d.Name)})
		}
	}
	if r.seesBackupDetails() {
		v.Details = &backupDetails{c.cfg.Backup, s.Topics, s.Groups, s.Bytes, s.Missed, s.Lock.Milliseconds(), s.Reasons, s.Warnings, s.Faults}
	}
	return v, nil
}

// serviceState returns the state of a service that reports to the cluster, or nil if it is unknown.
func (c *Console) serviceState(ctx context.Context, name string) *finding.ServiceState {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout) // restore points matter most while the cluster is down
	defer cancel()
	report, err := c.health(ctx)
	if err != nil {
		return nil
	}
	for _, s := range report.Services {
		if s.Name == name {
			return &s.State
		}
	}
	return nil
}

// backedUpTopics has the newest point for each of its topics.
type backedUpTopics map[kafka.TopicID]*backupPoint

func readBackedUpTopics(ctx context.Context, from store.Store) (backedUpTopics, error) {
	b, err := format.Open(ctx, from)
	if err != nil || len(b.Points) == 0 {
		return nil, err
	}
	p, err := b.Point(ctx, b.Points[len(b.Points)-1].Number)
	if err != nil {
		return nil, err
	}
	topics, point := backedUpTopics{}, backupPointOf(p.Header)
	for _, t := range p.Topics {
		topics[t.ID] = point
	}
	return topics, nil
}

// getTopicBackup returns the newest point if it has this very topic, and not an earlier one of its name.
func (c *Console) getTopicBackup(r *call) (any, error) {
	var response struct {
		Point *backupPoint `json:"point"`
	}
	if c.cfg.Backup == "" {
		return response, nil
	}
	topics, err := readBackup(c, r, &c.backedUp, readBackedUpTopics)
	if err != nil {
		return nil, err
	}
	m, err := c.cluster(r.Context())
	response.Point = topics[kafka.TopicID(m.Topics[r.PathValue("topic")].ID)]
	return response, err
}
