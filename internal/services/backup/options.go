package backup

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

const day = 24 * time.Hour

// The defaults and limits of Options.
const (
	DefaultEvery     = 10 * time.Second
	DefaultKeep      = 7 * day
	DefaultRenew     = 14 * day
	DefaultProve     = 7 * day
	MinKeep          = day
	MinRenew         = time.Hour
	DefaultPositions = `.*connect.*[-_.]offsets?,mm2-offsets\..*`
	DefaultSchemas   = copyrules.SchemasTopic
)

// AllTopics is the pattern that selects all topics explicitly, so that a run does not inherit the selection of the previous run.
const AllTopics = ".*"

// Options configure Run. Only Client and Store are required. Lists of topics have names or regular expressions.
type Options struct {
	Client []kgo.Opt
	Store  store.Store

	Topics, Exclude []string // without both: as in the last run
	Narrow          bool     // Topics and Exclude may leave out topics that the last point has
	Positions       []string // the topics with source offsets of connectors, besides those recognized by their record keys
	Schemas         []string // the topics of schema registries
	RenewNow        []string // the topics to copy again

	Every time.Duration // between points
	Keep  time.Duration // how long a point stays restorable; 0: as in the last point, or the default
	Renew time.Duration // a partition that needs an older piece is copied again; 0 as for Keep
	Thin  format.Thin   // the zero value: as in the last run
	Prove time.Duration // the interval between full reads of the newest point; 0: never
	Rate  int64         // bytes per second; 0 for no limit
	Once  bool          // end after one exact point

	ProveGiven  bool          // Prove was set explicitly; otherwise it is limited to Keep
	Existing    bool          // fail with format.ErrNoBackup instead of beginning a backup
	StopTimeout time.Duration // how long the last point may take after a stop; 0: 20 seconds

	Log      *slog.Logger
	Metrics  *Metrics
	Watchdog *Watchdog      // nil: none
	OnPoint  func(Progress) // called when a point is durable; the backup waits for it

	inheritsThin bool // Thin is that of an earlier run
}

// Progress describes a point that Run has written.
type Progress struct {
	format.Header
	Topics, Groups    int
	Bytes             int64 // copied by this run
	Lag               int64 // offsets that are not copied yet
	Reasons, Warnings []string
	LeftOut           string   // says which topics the options leave out
	Excluded          []string // the topics that Exclude matches at present
	Unselected        []string // the other topics that Topics leaves out
	Positions         []string // the topics that are treated as positions of connectors
}

// patterns are the compiled lists of Options.
type patterns struct {
	topics, exclude, positions, schemas, renewNow linkproto.Patterns
}

func (p patterns) selects(topic string) bool {
	return (len(p.topics) == 0 || p.topics.Match(topic)) && !p.exclude.Match(topic)
}

var errShortKeep = errors.New("--keep must be at least a day")

// complete checks the options, and fills in the defaults that do not depend on the store.
func (o *Options) complete() (p patterns, err error) {
	o.Every, o.StopTimeout = cmp.Or(o.Every, DefaultEvery), cmp.Or(o.StopTimeout, defaultStopTimeout)
	o.Log, o.Metrics = cmp.Or(o.Log, slog.New(slog.DiscardHandler)), cmp.Or(o.Metrics, new(Metrics))
	switch {
	case o.Every < 0 || o.Rate < 0:
		return p, errors.New("--every and --rate cannot be negative")
	case o.Keep != 0 && o.Keep < MinKeep:
		return p, errShortKeep
	case o.Renew != 0 && o.Renew < MinRenew:
		return p, errors.New("--renew must be at least an hour")
	}
	topics, err := format.ParseTopics(o.Topics...)
	if err != nil {
		return p, fmt.Errorf("--topics: %w", err)
	}
	exclude, err := format.ParseTopics(o.Exclude...)
	if err != nil {
		return p, fmt.Errorf("--exclude: %w", err)
	}
	parse := func(flag string, list []string, otherwise string) linkproto.Patterns {
		parsed, failed := linkproto.ParsePatterns(cmp.Or(strings.Join(list, ","), otherwise))
		if failed != nil {
			err = fmt.Errorf("%s: %w", flag, failed)
		}
		return parsed
	}
	p = patterns{topics, exclude, parse("--positions", o.Positions, DefaultPositions),
		parse("--schemas", o.Schemas, DefaultSchemas), parse("--renew-now", o.RenewNow, "")}
	return p, err
}
