package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/serve"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// The user gets a note if the chosen restore point is older than the requested time by atSlack, or older than the present by newestSlack.
const atSlack, newestSlack = time.Minute, 5 * time.Minute

// Choose returns the last point of the request's kind at or before its time, with notes about newer points.
func Choose(ctx context.Context, b *format.Backup, q Request) (_ *format.Point, notes []string, _ error) {
	at := q.At
	c, err := b.Choose(ctx, at, q.Accept)
	if err == nil {
		err = q.checkPassed(c)
	}
	for _, h := range c.Newer {
		notes = append(notes, fmt.Sprintf("--accept %s takes the newer point of %s", h.Kind, format.Stamp(h.Time)))
	}
	if errors.Is(err, format.ErrNoPoint) && !at.IsZero() {
		if next := nextKept(ctx, b, at); next.Number > 0 {
			notes = append(notes, "the oldest point after that time is of "+format.Stamp(next.Time))
		}
	}
	if err != nil {
		for _, note := range notes {
			err = fmt.Errorf("%w; %s", err, note)
		}
		return nil, nil, err
	}
	for _, err := range c.Unreadable {
		notes = append(notes, fmt.Sprintf("a point that may be newer cannot be read: %v", err))
	}
	switch age := time.Since(c.Point.Time); {
	case at.IsZero() && age > newestSlack:
		notes = append(notes, fmt.Sprintf("the point is %s old, and lacks all that has happened since", format.Span(age)))
	case !at.IsZero() && at.Sub(c.Point.Time) > atSlack:
		note := fmt.Sprintf("the point is %s before --at, and lacks all that happened in between", format.Span(at.Sub(c.Point.Time)))
		if next := nextKept(ctx, b, at); next.Number > 0 {
			note += fmt.Sprintf("; the next point is of %s, and %s", format.Stamp(next.Time), next.Kind)
		}
		notes = append(notes, note)
	}
	return c.Point, notes, nil
}

// checkPassed refuses a choice that has skipped an unreadable restore point, which may be intact, unless the request has SkipDamaged.
func (q *Request) checkPassed(c format.Choice) error {
	if err := format.FirstUnreadable(c.Unreadable...); err != nil && !q.SkipDamaged {
		return fmt.Errorf("%w; %s--skip-damaged takes the point of %s", err, mayBeWhole, format.Stamp(c.Point.Time))
	}
	return nil
}

// nextKept returns the first kept point after a time, or the zero header. It serves a hint, so it has no error.
func nextKept(ctx context.Context, b *format.Backup, at time.Time) format.Header {
	last, _, err := b.Last(ctx, at)
	kept, keptErr := b.Kept(ctx)
	i := slices.IndexFunc(b.Points, func(l format.Listed) bool { return l.Number > last.Number && kept.Has(l.Number) })
	if err != nil || keptErr != nil || i < 0 {
		return format.Header{}
	}
	next, _ := b.First(ctx, b.Points[i].Number)
	return next
}

// Reading is what a request gets from a point. It needs no cluster, and all commands that give out records begin with it.
type Reading struct {
	Point    *format.Point
	Settings *format.Settings
	View     *serve.View // its index has the holes
	Notes    []string    // what differs from the source at the point
	Excluded []string    // the topics that --exclude leaves out
	// ErasedKeys counts the keys whose values the view leaves out.
	ErasedKeys int

	request   Request
	chosen    []format.Topic // with the names and ids of the point
	undecided []string       // the topics with transactions that are missing because their markers may be
}

// Read reads the settings of a point, and locates the records of the requested topics. With SkipDamaged it also reads all these
// records. progress may be nil.
func Read(ctx context.Context, b *format.Backup, p *format.Point, q Request, progress func(done, total int)) (*Reading, error) {
	g := &Reading{Point: p, request: q}
	for _, reason := range p.Reasons {
		g.note("the point is %s: %s", p.Kind, reason)
	}
	g.Notes = append(g.Notes, p.Warnings...)
	if b.IdentityLoss != nil {
		g.note("%v; the points do without it", b.IdentityLoss)
	}
	if err := g.readSettings(ctx, b); err != nil {
		return nil, err
	}
	leftOut := g.Settings.Writer.LeftOut()
	chosen, err := g.choose()
	switch {
	case err != nil && leftOut != "":
		return nil, fmt.Errorf("%w; %s", err, leftOut)
	case err != nil:
		return nil, err
	case leftOut != "" && (len(q.Topics) == 0 || slices.ContainsFunc(q.Topics, isPattern)):
		g.note("%s", leftOut)
	}
	depth := format.Listings
	if q.SkipDamaged {
		depth = format.Bytes
	}
	index, err := b.Survey(ctx, p, chosen, depth, progress)
	if format.Unavailable(err) {
		return nil, fmt.Errorf("%w; %s", err, pastDamage(err))
	} else if err != nil {
		return nil, err
	}
	if q.SkipDamaged {
		if g.undecided, err = index.DropUndecided(ctx); err != nil {
			return nil, err
		}
	}
	g.chosen, g.View = chosen, serve.NewView(b, p, chosen, g.Settings, index)
	if err := g.omitErased(ctx); err != nil {
		return nil, err
	}
	return g, nil
}

func isPattern(name string) bool { return kafka.CheckTopicName(name) != nil }

func (g *Reading) note(format string, args ...any) {
	g.Notes = append(g.Notes, fmt.Sprintf(format, args...))
}

// readSettings falls back on those of another point. They may be of another topic with the name, so none that removes records applies.
func (g *Reading) readSettings(ctx context.Context, b *format.Backup) error {
	settings, loss, err := b.SettingsNear(ctx, g.Point)
	g.Settings = settings
	if err != nil || loss == nil {
		return err
	}
	const unlimited = "Topics get cleanup.policy=delete, and retention.ms and retention.bytes of -1; check their settings, and the ACLs"
	switch {
	case format.StateOf(loss) == format.Unreadable && !g.request.SkipDamaged:
		return fmt.Errorf("the settings of all topics at %s: %w; %s--skip-damaged does without them",
			format.Stamp(g.Point.Time), loss, mayBeWhole)
	case settings != nil:
		g.note("the settings of this point are lost, and those of the nearest point take their place (%v). %s", loss, unlimited)
	case g.request.SkipDamaged:
		g.Settings = &format.Settings{}
		g.note("all settings, users and ACLs are lost (%v). %s", loss, unlimited)
	default:
		return fmt.Errorf("the settings of all topics at %s: %w; --skip-damaged restores the records without settings, users and ACLs",
			format.Stamp(g.Point.Time), loss)
	}
	var compacted []string
	topics := map[string]format.TopicSettings{}
	for _, t := range g.Point.Topics {
		s, configs := g.Settings.Topics[t.Name], map[string]string{}
		maps.Copy(configs, s.Configs)
		if strings.Contains(s.Value(keyCleanup), "compact") {
			compacted = append(compacted, t.Name)
		}
		configs[keyCleanup], configs[keyRetention], configs[keySize] = "delete", "-1", "-1"
		s.Configs = configs
		topics[t.Name] = s
	}
	g.Settings.Topics = topics
	if len(compacted) > 0 {
		g.note("the nearest point compacts %s. If that is right for this point, set cleanup.policy after the restore, "+
			"and before Connect or a schema registry starts", strings.Join(compacted, ", "))
	}
	return nil
}

// choose returns the requested topics.
func (g *Reading) choose() (chosen []format.Topic, err error) {
	if !g.request.offsetsAlone() {
		if chosen, err = serve.Select(g.Point, g.request.Topics); err != nil {
			return nil, err
		}
	}
	for _, pattern := range g.request.Exclude {
		parsed, err := format.ParseTopics(pattern)
		if err != nil {
			return nil, fmt.Errorf("--exclude: %w", err)
		}
		matches := func(t format.Topic) bool { return parsed.Match(t.Name) }
		chosen = slices.DeleteFunc(chosen, matches)
		before := len(g.Excluded)
		for _, t := range g.Point.Topics {
			if matches(t) {
				g.Excluded = append(g.Excluded, t.Name)
			}
		}
		if len(g.Excluded) == before {
			g.note("--exclude %s matches no topic", pattern)
		}
	}
	slices.Sort(g.Excluded)
	g.Excluded = slices.Compact(g.Excluded)
	return chosen, nil
}

// Missing is a range of offsets that the backup cannot give out.
type Missing struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	First     int64  `json:"first"`
	Last      int64  `json:"last"`
}

func (m Missing) String() string {
	return fmt.Sprintf("%s-%d, offsets %d to %d", m.Topic, m.Partition, m.First, m.Last)
}

// Damage returns the offsets that are missing in the wanted topics. Unless the request skips them, it also returns a refusal with the
// ways on. Otherwise it adds a note.
func (g *Reading) Damage(wanted func(topic string) bool) (missing []Missing, refusal error) {
	holes := slices.DeleteFunc(slices.Clone(g.View.Index.Holes), func(h format.Hole) bool { return !wanted(h.Topic) })
	if len(holes) == 0 {
		return nil, nil
	}
	var offsets int64
	for _, h := range holes {
		missing, offsets = append(missing, Missing{h.Topic, h.Partition, h.First, h.Next - 1}), offsets+h.Next-h.First
	}
	lacking := format.Lacking(g.Point, holes)
	i := slices.IndexFunc(holes, func(h format.Hole) bool { return h.Curable != nil })
	if i >= 0 && format.StateOf(lacking) == format.Lost {
		lacking = fmt.Errorf("%v; also: %w", lacking, holes[i].Curable)
	}
	if !g.request.SkipDamaged {
		return missing, fmt.Errorf("%w; %s", lacking, pastDamage(lacking))
	}
	g.note("%v. %s will be missing. Transactions there may be incomplete, "+
		"and a key that was changed or deleted there keeps its earlier value", lacking, amount.Of(offsets, "offset"))
	return missing, nil
}

// mayBeWhole begins the advice about an unreadable object.
const mayBeWhole = "it may be whole, so check its rights, its key and the disk, and repeat the command. Otherwise "

// pastDamage says how a restore gets past a loss.
func pastDamage(loss error) string {
	const ways = "--skip-damaged restores all that is whole, and lists the missing offsets; --exclude leaves topics out"
	switch format.StateOf(loss) {
	case format.Unreadable:
		return mayBeWhole + ways
	case format.Archived:
		return "thaw the archived objects and repeat the command. Otherwise " + ways
	}
	return ways
}
