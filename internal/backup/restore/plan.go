package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/amount"
	"github.com/millrace-io/millrace/internal/backup/format"
	"github.com/millrace-io/millrace/internal/backup/store"
	"github.com/millrace-io/millrace/internal/client/faults"
	"github.com/millrace-io/millrace/internal/client/groups"
	"github.com/millrace-io/millrace/internal/client/links"
	"github.com/millrace-io/millrace/internal/client/moves"
	"github.com/millrace-io/millrace/kafka"
)

// Plan is what a restore will do.
type Plan struct {
	Link      string      `json:"link"`
	Continues bool        `json:"continues"` // an earlier run has begun it
	Point     int64       `json:"point"`
	Time      time.Time   `json:"time"`
	Kind      format.Kind `json:"kind"`

	Topics  []string `json:"topics"`
	Groups  int      `json:"groups"`
	Users   int      `json:"users"`
	ACLs    int      `json:"acls"`
	Quotas  int      `json:"quotas"`
	Bytes   int64    `json:"bytes"` // of one replica
	Brokers int      `json:"brokers"`
	Disk    int64    `json:"bytesPerBroker"`

	Notes     []string `json:"notes"` // what stays behind or changes
	Obstacles []string `json:"obstacles"`
}

func (p *Plan) note(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

func (p *Plan) refuse(format string, args ...any) {
	p.Obstacles = append(p.Obstacles, fmt.Sprintf(format, args...))
}

// Err returns the obstacles as an error, or nil.
func (p *Plan) Err() error {
	if len(p.Obstacles) == 0 {
		return nil
	}
	return fmt.Errorf("nothing was changed: %s", strings.Join(p.Obstacles, "\n"))
}

// cluster is what the target has.
type cluster struct {
	id      string
	address string // of a broker
	brokers int    // also those that are down, since they get replicas; countBrokers sets it
	topics  map[string]kafka.TopicID
	factor  int // default.replication.factor; checkTopicSettings sets it
}

func (r *Restore) metadata(ctx context.Context) (*cluster, error) {
	response, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, r.o.Client)
	if err != nil {
		return nil, faults.Explain(err)
	}
	c := &cluster{id: *cmp.Or(response.ClusterID, new("")), topics: map[string]kafka.TopicID{}}
	for _, b := range response.Brokers {
		c.address = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	for _, t := range response.Topics {
		if t.Topic != nil && !t.IsInternal {
			c.topics[*t.Topic] = t.TopicID
		}
	}
	if c.address == "" {
		return nil, faults.Explain(kerr.BrokerNotAvailable)
	}
	return c, nil
}

// replicas returns how many replicas a link gives the copy of a topic.
func (c *cluster) replicas(t *topic) int { return max(min(t.Replicas, c.brokers), c.factor, 1) }

// check fills in the plan. Run has no other checks.
func (r *Restore) check(ctx context.Context) error {
	c, err := r.metadata(ctx)
	if err != nil {
		return err
	}
	p := &r.Plan
	p.Point, p.Time, p.Kind = r.point.Number, r.point.Time, r.point.Kind
	p.Notes = append(p.Notes, Lacks(r.point)...)
	p.Topics, p.Groups = r.names(func(*topic) bool { return true }), len(r.view.Groups)
	for _, check := range []func(context.Context, *cluster) error{r.countBrokers, r.checkPacks, r.checkNames, r.checkGroups,
		r.checkDeleted, r.checkTopicSettings, r.checkDisk, r.checkDefaults, r.checkGroupSettings, r.checkQuotas,
		r.checkUsers, r.checkACLs} {
		if err := check(ctx, c); err != nil {
			return faults.Explain(err)
		}
	}
	if linked := r.names(func(t *topic) bool { return t.Linked }); len(linked) > 0 {
		p.note("a link wrote %s, so the last transactions there may be incomplete", kafka.SomeOf(linked))
	}
	if fewer := r.names(func(t *topic) bool { return c.replicas(t) < t.Replicas }); len(fewer) > 0 {
		p.note("with %s, these topics get fewer replicas than they had: %s", amount.Of(int64(p.Brokers), "broker"), kafka.SomeOf(fewer))
	}
	r.noteCopies()
	r.noteRetention()
	return nil
}

// noteCopies names the topics of a partial point that have less than its time suggests.
func (r *Restore) noteCopies() {
	if r.point.Kind != format.Partial {
		return
	}
	with := func(match func(format.Partition) bool) string {
		return kafka.SomeOf(r.names(func(t *topic) bool { return slices.ContainsFunc(t.Partitions, match) }))
	}
	if names := with(func(p format.Partition) bool { return len(p.Copies) == 0 }); names != "" {
		r.Plan.note("the point has no copy of some partitions of %s, so they will be empty; "+
			"`millrace backup restore` with an earlier --at may have their records", names)
	}
	if names := with(func(p format.Partition) bool { return len(p.Copies) > 0 && !p.Copies[0].CaughtUp }); names != "" {
		r.Plan.note("the backup had not finished copying %s, so any number of later records may be missing", names)
	}
	since := r.point.Time
	for _, t := range r.topics {
		for _, p := range t.Partitions {
			if r.isOld(p) && p.Copies[0].Complete.Before(since) {
				since = p.Copies[0].Complete
			}
		}
	}
	if names := with(r.isOld); names != "" {
		r.Plan.note("%s may lack records from %s on, when the backup last had all", names, format.Stamp(since))
	}
}

// isOld reports whether a partition was last copied whole long before the point, as after a stop of the backup.
func (r *Restore) isOld(p format.Partition) bool {
	return len(p.Copies) > 0 && p.Copies[0].CaughtUp && r.point.Time.Sub(p.Copies[0].Complete) > time.Minute
}

func (r *Restore) names(match func(*topic) bool) []string {
	names := []string{}
	for _, t := range r.topics {
		if match(t) {
			names = append(names, t.Name)
		}
	}
	return names
}

// pending returns the topics that are not promoted.
func (r *Restore) pending() []string { return r.names(func(t *topic) bool { return !t.promoted }) }

// hasLeft reports whether a topic of an earlier run was promoted or deleted.
func (r *Restore) hasLeft(topic string) bool {
	return r.link != nil && r.link.Settings[kafka.LinkLeft+topic] != ""
}

func (r *Restore) countBrokers(ctx context.Context, c *cluster) error {
	nodes, err := moves.Nodes(ctx, r.o.Client)
	for _, n := range nodes {
		if !n.Broker {
			continue
		}
		c.brokers++
		if n.Fenced {
			r.Plan.note("broker %d is down; its replicas get their records when it is back", n.ID)
		}
	}
	r.Plan.Brokers = c.brokers
	if err == nil && c.brokers == 0 {
		return kerr.BrokerNotAvailable
	}
	return err
}

// checkPacks finds missing packs before anything is copied. Damage inside a pack shows when it is read.
func (r *Restore) checkPacks(ctx context.Context, _ *cluster) error {
	if len(r.pending()) == 0 {
		return nil
	}
	listed, err := format.Originals(ctx, r.o.Backup.Store, format.PacksFolder)
	if err != nil {
		return err
	}
	exists := make(map[string]bool, len(listed)) // by key: a copy of the backup has other version ids
	for _, o := range listed {
		exists[o.Key] = true
	}
	var lost []int
	for i, pack := range r.view.Index.Packs {
		if !exists[pack.Key] {
			lost = append(lost, i)
		}
	}
	if len(lost) > 0 {
		r.Plan.refuse("%v; choose an earlier point with --at, or leave these topics out", r.view.Loss(lost, store.ErrMissing))
	}
	return nil
}

// checkNames refuses topics that exist, unless this restore has created them.
func (r *Restore) checkNames(ctx context.Context, c *cluster) error {
	others := map[string]string{}
	for name, id := range c.topics {
		if !r.created(name, id) {
			others[kafka.CollisionName(name)] = name
		}
	}
	var taken, deleted []string
	for _, t := range r.topics {
		if other, exists := others[kafka.CollisionName(t.Name)]; exists {
			taken = append(taken, other)
		} else if t.promoted && c.topics[t.Name].IsZero() {
			deleted = append(deleted, t.Name)
		}
	}
	if len(deleted) > 0 {
		r.Plan.refuse("an unfinished restore had created topics that were deleted since: %s; %s",
			kafka.SomeOf(deleted), giveUp(r.Plan.Link))
	}
	if len(taken) == 0 {
		return nil
	}
	advice := "--as restores one topic under another name"
	if len(r.o.Topics) == 0 {
		advice = "--exclude leaves topics out. Start the schema registry and Connect only after the restore"
	}
	linked, err := links.Of(ctx, r.o.Client, taken)
	for _, name := range taken {
		if strings.HasPrefix(linked[name], linkPrefix) {
			advice = "another restore is unfinished, and its command continues it; " + giveUp(linked[name])
		}
	}
	r.Plan.refuse("these topics exist: %s; %s", kafka.SomeOf(taken), advice)
	return err
}

// checkGroups refuses groups that would not take their offsets.
func (r *Restore) checkGroups(ctx context.Context, _ *cluster) error {
	if len(r.view.Groups) == 0 || len(r.pending()) == 0 {
		return nil
	}
	existing, err := groups.List(ctx, r.o.Client, nil, nil)
	var busy, unlike []string
	for _, g := range r.view.Groups {
		switch here := groups.Find(existing, g.Name); {
		case here == nil:
		case g.Share != (here.Type == groups.Share):
			unlike = append(unlike, g.Name)
		case !here.Idle():
			busy = append(busy, g.Name)
		}
	}
	const without = "--without groups restores no offsets"
	if len(busy) > 0 {
		r.Plan.refuse("these groups have members: %s; stop their clients, or %s", kafka.SomeOf(busy), without)
	}
	if len(unlike) > 0 {
		r.Plan.refuse("these groups are of another type here: %s; %s", kafka.SomeOf(unlike), without)
	}
	return err
}

func (r *Restore) checkDisk(ctx context.Context, c *cluster) error {
	dirs, err := moves.Logs(ctx, r.o.Client, nil)
	if err == nil {
		r.judgeDisk(c, dirs)
	}
	return err
}

// judgeDisk assumes that the replicas spread evenly. Compacted topics shrink while they are copied, so they only get a note.
func (r *Restore) judgeDisk(c *cluster, dirs []moves.Dir) {
	var lasting int64
	for _, t := range r.topics {
		share := t.bytes * int64(c.replicas(t)) / int64(c.brokers)
		r.Plan.Bytes += t.bytes
		r.Plan.Disk += share
		if !t.has("compact") && !t.promoted {
			lasting += share
		}
	}
	room := map[int32]int64{}
	for _, d := range dirs {
		if d.Err != nil || d.Cordoned || d.Free < 0 {
			continue
		}
		room[d.Broker] += d.Free
		for _, replica := range d.Replicas {
			if r.created(replica.Topic, c.topics[replica.Topic]) { // from an earlier run
				room[d.Broker] += replica.Size
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(room)) {
		if free := amount.Bytes(room[id]); room[id] < lasting {
			r.Plan.refuse("broker %d has %s free, and needs %s", id, free, amount.Bytes(lasting))
		} else if room[id] < r.Plan.Disk {
			r.Plan.note("broker %d has %s free, which is enough only if compaction keeps up; --rate gives it time", id, free)
		}
	}
}
