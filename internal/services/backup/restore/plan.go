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

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/system/amount"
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
	Letters int      `json:"deadLetters"`
	Erased  int      `json:"erasedKeys"` // their values are left out
	Bytes   int64    `json:"bytes"`      // of one replica
	Brokers int      `json:"brokers"`
	Disk    int64    `json:"bytesPerBroker"`

	Contents []Content `json:"contents"`
	Missing  []Missing `json:"missing"` // by the names of the point
	Rewinds  []Rewind  `json:"rewinds"`
	// the groups whose offsets in topics that are not restored have changed since the point; they are not rewound
	Moved []string `json:"movedGroups"`

	Notes     []string `json:"notes"` // what stays behind or changes
	Obstacles []string `json:"obstacles"`
}

// Content is the size of a topic at a point.
type Content struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
	Offsets    int64  `json:"offsets"` // markers of transactions and compacted records have offsets too
	Bytes      int64  `json:"bytes"`
}

// ContentOf measures a topic whose records an index has located.
func ContentOf(t format.Topic, index *format.Index) Content {
	c := Content{Topic: t.Name, Partitions: len(t.Partitions)}
	for _, p := range t.Partitions {
		c.Offsets, c.Bytes = c.Offsets+p.End-p.Start, c.Bytes+index.Bytes(p.Copy)
	}
	return c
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
	broker  int32  // its id
	brokers int    // also those that are down, since they get replicas; countBrokers sets it
	topics  map[string]kafka.TopicID
	factor  int // default.replication.factor; checkTopicSettings sets it

	partitions map[string]int // of each topic
}

func (r *Restore) metadata(ctx context.Context) (*cluster, error) {
	response, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, r.o.Client)
	if err != nil {
		return nil, kafkaerr.Explain(err)
	}
	c := &cluster{id: *cmp.Or(response.ClusterID, new("")), topics: map[string]kafka.TopicID{}, partitions: map[string]int{}}
	for _, b := range response.Brokers {
		c.address, c.broker = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), b.NodeID
	}
	for _, t := range response.Topics {
		if t.Topic != nil && !t.IsInternal {
			c.topics[*t.Topic] = t.TopicID
			c.partitions[*t.Topic] = len(t.Partitions)
		}
	}
	if c.address == "" {
		return nil, kafkaerr.Explain(kerr.BrokerNotAvailable)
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
	if err := r.checkDamage(ctx, c); err != nil {
		return kafkaerr.Explain(err)
	}
	p.Notes, p.Erased = append(p.Notes, r.reading.Notes...), r.reading.ErasedKeys
	p.Topics, p.Groups = r.names(func(*topic) bool { return true }), len(r.changedGroups())
	for _, t := range r.topics {
		p.Contents = append(p.Contents, ContentOf(t.Topic.Topic, r.view.Index))
	}
	checks := []func(context.Context, *cluster) error{r.countBrokers, r.checkNames, r.checkDropped, r.checkGroups, r.checkRewinds,
		r.checkDeleted, r.checkTopicSettings, r.checkDisk, r.checkDefaults, r.checkInherited, r.checkGroupSettings, r.checkQuotas,
		r.checkPolicies, r.checkUsers, r.checkACLs, r.checkTopicRights, r.checkSchemas, r.noteOtherRegistries, r.checkMirrored,
		r.checkLetters}
	if r.o.offsetsAlone() {
		checks = []func(context.Context, *cluster) error{r.checkGroups, r.checkRewinds}
	}
	for _, check := range checks {
		if err := check(ctx, c); err != nil {
			return kafkaerr.Explain(err)
		}
	}
	if linked := r.names(func(t *topic) bool { return t.Linked }); len(linked) > 0 {
		p.note("a link wrote %s, so the last transactions there may be incomplete", kafka.SomeOf(linked))
	}
	if fewer := r.names(func(t *topic) bool { return c.replicas(t) < t.Replicas }); len(fewer) > 0 {
		p.note("with %s, these topics get fewer replicas than they had: %s", amount.Of(int64(p.Brokers), "broker"), kafka.SomeOf(fewer))
	}
	r.noteLeftOut()
	r.noteGroupSettings(c)
	r.noteCopies()
	r.noteHistory()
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

// checkDamage finds missing packs before anything is copied. Other damage shows when a pack is read, unless a check has recorded it.
func (r *Restore) checkDamage(ctx context.Context, c *cluster) error {
	pending := map[string]bool{}
	for _, t := range r.topics {
		pending[t.original] = !t.promoted
	}
	missing, refusal := r.reading.Damage(func(topic string) bool { return pending[topic] })
	r.Plan.Missing = append(r.Plan.Missing, missing...)
	switch {
	case refusal != nil && r.Plan.Continues:
		r.Plan.refuse("%v; %s", refusal, giveUp(r.Plan.Link))
	case refusal != nil:
		r.Plan.refuse("%v; an earlier --at may be whole", refusal)
	case r.Plan.Continues:
		return r.checkSkipped(ctx, c)
	}
	return nil
}

// checkDropped finds the unfinished copies of topics that the request has since left out.
func (r *Restore) checkDropped(_ context.Context, c *cluster) error {
	for _, original := range r.reading.Excluded {
		if name := r.o.Prefix + original; !c.topics[name].IsZero() && r.created(name, c.topics[name]) && !r.hasLeft(name) {
			r.dropped = append(r.dropped, name)
		}
	}
	if len(r.dropped) > 0 {
		r.Plan.note("the unfinished copies of %s are deleted", kafka.SomeOf(r.dropped))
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
	advice := r.pastExisting(taken)
	linked, err := links.Of(ctx, r.o.Client, taken)
	for _, name := range taken {
		if strings.HasPrefix(linked[name], copyrules.RestoreLinkPrefix) {
			advice = "another restore is unfinished, and its command continues it; " + giveUp(linked[name])
		}
	}
	r.Plan.refuse("these topics exist: %s; %s", kafka.SomeOf(taken), advice)
	return err
}

// pastExisting says how a restore gets past topics that exist.
func (r *Restore) pastExisting(taken []string) string {
	services := slices.DeleteFunc(slices.Clone(taken), func(name string) bool { return !isOfService(name) })
	switch {
	case r.o.renames():
		return "choose another name"
	case r.o.Undelete:
		return fmt.Sprintf("--as restores the deleted topic under another name, without its groups. To replace the new topic, "+
			"stop its producers, delete it with its records, and run `millrace backup restore %s --accept partial %s`",
			r.o.Topics[0], format.AtFlag(r.point.Time))
	case !r.o.Whole():
		return "--as or --prefix restores them under other names. To replace them, stop their clients and delete them"
	case len(services) > 0:
		return fmt.Sprintf("the schema registry or Connect has created %s. Stop these services, delete those topics unless you have "+
			"added schemas or connectors here, and repeat the command. Start the services only after the restore", kafka.SomeOf(services))
	}
	return "--exclude leaves topics out"
}

// changedGroups returns the groups that get offsets.
func (r *Restore) changedGroups() []format.Group {
	return append(slices.DeleteFunc(slices.Clone(r.view.Groups), func(g format.Group) bool { return r.isNamed(g.Name) }), r.named...)
}

// checkGroups refuses groups that would not take their offsets.
func (r *Restore) checkGroups(ctx context.Context, _ *cluster) error {
	if r.Plan.Groups == 0 || len(r.topics) > 0 && len(r.pending()) == 0 {
		return nil
	}
	existing, err := groups.List(ctx, r.o.Client, nil, nil)
	var busy, unlike []string
	for _, g := range r.changedGroups() {
		switch here := groups.Find(existing, g.Name); {
		case here == nil:
		case g.Share != (here.Type == groups.Share):
			unlike = append(unlike, g.Name)
		case !here.Idle():
			busy = append(busy, g.Name)
		}
	}
	without := "--without groups restores only the offsets of --groups, which can also follow later"
	if slices.ContainsFunc(slices.Concat(busy, unlike), r.isNamed) {
		without = "leave them out of --groups"
	}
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
		r.evaluateDisk(c, dirs)
	}
	return err
}

// evaluateDisk assumes that the replicas spread evenly. Compacted topics shrink while they are copied, so they only get a note.
func (r *Restore) evaluateDisk(c *cluster, dirs []moves.Dir) {
	var lasting int64
	for _, t := range r.topics {
		share := t.bytes * int64(c.replicas(t)) / int64(c.brokers)
		r.Plan.Bytes += t.bytes
		r.Plan.Disk += share
		if !t.has("compact") && !t.promoted {
			lasting += share
		}
	}
	freeBytes := map[int32]int64{}
	for _, d := range dirs {
		if d.Err != nil || d.Cordoned || d.Free < 0 {
			continue
		}
		freeBytes[d.Broker] += d.Free
		for _, replica := range d.Replicas {
			if r.created(replica.Topic, c.topics[replica.Topic]) { // from an earlier run
				freeBytes[d.Broker] += replica.Size
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(freeBytes)) {
		if free := amount.Bytes(freeBytes[id]); freeBytes[id] < lasting {
			r.Plan.refuse("broker %d has %s free, and needs %s", id, free, amount.Bytes(lasting))
		} else if freeBytes[id] < r.Plan.Disk {
			r.Plan.note("broker %d has %s free, which is enough only if compaction keeps up; --rate gives it time", id, free)
		}
	}
}
