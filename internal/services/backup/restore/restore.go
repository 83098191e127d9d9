// Package restore restores one restore point of a backup into a Millrace cluster, with the same offsets.
//
// A restore is a link. Prepare serves the point as a read-only Kafka and makes all checks. Run creates a link to that server, waits
// for its copies, promotes them, applies the other settings, and deletes the link.
//
// The link is the only state. Its name says which request it belongs to, and which point was chosen:
//
//	restore-HASH-POINT-RANDOM
//
// The ids of the restored topics derive from that name. So the same request finds its link and its topics again after a kill, and
// repeats the steps, each of which is idempotent. RANDOM gives a later restore other ids: a broker that was down may still have
// replicas with the earlier ones. The link's settings say which offsets the last run left out (skipped.go).
//
// The offsets of named groups in topics that stay are committed directly (rewind.go). A request for them alone needs no link.
package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/serve"
)

// Part is something that a restore can leave out.
type Part string

// The parts besides topics. A restore of named topics has only Groups and Letters.
const (
	Groups   Part = "groups"
	Letters  Part = "letters" // they are left out with their groups too
	Defaults Part = "defaults"
	Quotas   Part = "quotas"
	Users    Part = "users"
	ACLs     Part = "acls"
)

// Parts lists them all.
var Parts = []Part{Groups, Letters, Defaults, Quotas, Users, ACLs}

// Request says what is restored.
type Request struct {
	Topics   []string // names or regular expressions; none: the whole cluster, or with Groups only their offsets
	Groups   []string // these also get their offsets in the topics that are not restored
	Exclude  []string // names of topics, or regular expressions
	As       string   // another name for the only topic
	Prefix   string   // begins the new name of each topic
	Undelete bool     // the only topic was deleted, and comes back with all that was copied of it

	At     time.Time // zero: the newest point
	AtText string    // At as the user wrote it; "-1h" is the same request a minute later
	Accept format.Kind

	SkipDamaged       bool // offsets that cannot be read are left out
	WithErased        bool // the values that `topic erase` has removed come back
	IgnoreSchemas     bool // schema ids may mean other schemas in the target's registry
	IgnoreMirror      bool // no other region has the records of the mirrored topics
	Without           []Part
	OriginalRetention bool // retention.ms and min.compaction.lag.ms do not grow by the age of the point
}

func (q *Request) renames() bool      { return q.As != "" || q.Prefix != "" }
func (q *Request) offsetsAlone() bool { return len(q.Topics) == 0 && len(q.Groups) > 0 }

// Whole reports whether the request is for the cluster, with its defaults, users and ACLs.
func (q *Request) Whole() bool { return len(q.Topics) == 0 && len(q.Groups) == 0 && !q.renames() }

func (q *Request) has(p Part) bool {
	return !slices.Contains(q.Without, p) && (q.Whole() || p == Groups && !q.renames())
}

// Options say what is restored, from where, and into which cluster.
type Options struct {
	Request
	Backup *format.Backup
	Client *kgo.Client
	// Listen is where the point is served, and Advertise how brokers reach that. The default is a free port of the address from
	// which this machine reaches the brokers.
	Listen, Advertise string
	Rate              int64          // bytes a second for each broker; 0: no limit
	Timeout           time.Duration  // how long the copies may be stalled; 0: DefaultTimeout
	Progress          func(Progress) // may be nil
}

// DefaultTimeout outlasts the restart of a broker.
const DefaultTimeout = 5 * time.Minute

// Progress is how far a step is. Total is 0 for a step that counts nothing.
type Progress struct {
	Step        string
	Done, Total int64
	Note        string // what it waits for
}

// The steps that count: points, and bytes.
const StepIndex, StepCopy = "reading the points", "copying the records"

// Restore is a prepared restore.
type Restore struct {
	Plan Plan

	o        Options
	point    *format.Point
	reading  *Reading
	named    []format.Group // those of Groups
	rewinds  []rewind
	dropped  []string // the copies of an earlier run that Exclude now leaves out
	settings *format.Settings
	view     *serve.View
	topics   []*topic
	link     *links.Link // nil until it exists
	source   *source
	defaults map[string]string
	groups   map[string]map[string]string    // their settings
	letters  map[string][]transfer.NewLetter // by group
	users    []format.User
	quotas   []format.Quota

	auditTopic string // the audit.topic of the target, in a restore of the whole cluster
}

// topic is a topic as it is restored.
type topic struct {
	serve.Topic        // with its new name and id, and its true settings
	original    string // its name in the point
	bytes       int64
	promoted    bool // by an earlier run
	// fixedRetention is the final retention.ms, if the copy must have it from the start. Without it: 1. the copy has no limit, 2. it is
	// promoted, 3. a topic policy refuses the extended retention.
	fixedRetention string
}

// Prepare chooses the point and checks the backup and the cluster. It changes nothing. The caller closes the result.
func Prepare(ctx context.Context, o Options) (*Restore, error) {
	o.Timeout = cmp.Or(o.Timeout, DefaultTimeout)
	if o.Progress == nil {
		o.Progress = func(Progress) {}
	}
	r := &Restore{o: o, Plan: Plan{Notes: []string{}, Obstacles: []string{}, Contents: []Content{}, Missing: []Missing{},
		Rewinds: []Rewind{}, Moved: []string{}}}
	for _, step := range []func(context.Context) error{r.checkRequest, r.choosePoint, r.findAuditTopic, r.openView, r.raiseRetentionBytes,
		r.delayCompaction, r.check, r.openSource} {
		if err := step(ctx); err != nil {
			r.Close()
			if r.Plan.Continues && format.Unavailable(err) {
				err = fmt.Errorf("%w; %s", err, giveUp(r.Plan.Link))
			}
			return nil, explainRights(err)
		}
	}
	return r, nil
}

// Close stops serving the point.
func (r *Restore) Close() {
	if r.source != nil {
		r.source.Close()
	}
}

// Run carries out the plan, unless it has obstacles, and may add notes to it. After an error, the same request continues the restore.
func (r *Restore) Run(ctx context.Context) error {
	if err := r.Plan.Err(); err != nil {
		return err
	}
	if r.o.offsetsAlone() {
		return explainRights(r.rewindGroups(ctx))
	}
	for _, step := range []struct {
		name string
		do   func(context.Context) error
	}{
		{"setting the cluster's defaults", r.setDefaults}, // first, since a new copy compares its settings with them
		{"deleting the copies that are left out", r.dropCopies},
		{"creating the link", r.createLink},
		{StepCopy, r.awaitCopies},
		{"restoring share groups", r.setShareOffsets},
		{"restoring dead letters", r.addLetters},
		{"setting groups back", r.rewindGroups},
		{"promoting the topics", r.promote},
		{"configuring the topics", r.configureTopics},
		{"restoring topic policies", r.setPolicies},
		{"configuring the groups", r.configureGroups},
		{"restoring quotas", r.setQuotas},
		{"restoring users", r.addUsers},
		{"restoring ACLs", r.addACLs}, // last, so that no application gets in before
		{"deleting the link", func(ctx context.Context) error { return r.link.Delete(ctx) }},
	} {
		r.o.Progress(Progress{Step: step.name})
		err := ctx.Err()
		if err == nil {
			err = step.do(ctx)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", step.name, explainRights(err))
		}
	}
	return nil
}
