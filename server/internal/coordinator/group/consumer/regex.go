package consumer

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/history"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/rebalance"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// regexPause is the shortest time between two resolutions of one group, whichever member asks. So a group costs at most one pass over
// all topic names for each expression in that time.
const regexPause = 10 * time.Second

// resolved is what a regular expression matched at its last resolution.
type resolved struct {
	topics []string // in order
	// version is the offset of the image that was used, ms the time of the resolution.
	version, ms int64
}

// Resolution has the matches of all regular expressions of a group. They are resolved together, so that they cause one rebalance.
type Resolution struct {
	topics map[string][]string
	resolved
}

// Resolve matches regular expressions against the whole names of topics, including internal ones, and keeps the topics for which may
// returns true. It touches no group, and is meant to run on a separate goroutine.
func Resolve(regexes []string, image *metadata.Image, may func(topic string) bool, now time.Time) *Resolution {
	r := &Resolution{topics: map[string][]string{}, resolved: resolved{version: image.Offset(), ms: now.UnixMilli()}}
	allowed := map[string]bool{}
	for _, regex := range regexes { // one at a time, since a compiled one can be large
		r.topics[regex] = nil
		pattern, release, err := work.RequestPatterns.CompileStored(`\A(?:` + regex + `)\z`)
		if err != nil { // an open \Q has quoted the end
			pattern, release, err = work.RequestPatterns.CompileStored(`\A(?:` + regex + `\E)\z`)
		}
		if err != nil { // another coordinator has stored it; it matches nothing
			continue
		}
		for t := range image.Topics() {
			if !pattern.MatchString(t.Name) {
				continue
			}
			if _, checked := allowed[t.Name]; !checked {
				allowed[t.Name] = may(t.Name)
			}
			if allowed[t.Name] {
				r.topics[regex] = append(r.topics[regex], t.Name)
			}
		}
		release()
	}
	return r
}

// checkRegex reports whether a regular expression can be used.
func checkRegex(regex string) error {
	compiled, release, err := work.RequestPatterns.Compile(regex)
	if errors.Is(err, work.ErrBusy) {
		return kafka.CoordinatorLoadInProgress.Errorf("%v", err) // which clients retry
	}
	if err != nil {
		return kafka.InvalidRegularExpression.Errorf("SubscribedTopicRegex `%.500s` is not a valid regular expression: %v.", regex, err)
	}
	defer release()
	named := map[string]bool{}
	for _, name := range compiled.SubexpNames() {
		if name != "" && named[name] { // which Go takes, and Kafka does not
			return kafka.InvalidRegularExpression.Errorf(
				"SubscribedTopicRegex `%.500s` is not a valid regular expression: duplicate capture group name.", regex)
		}
		named[name] = true
	}
	return nil
}

// reregex is the records that follow when a member goes from one regular expression to another, and the expressions
// that are to be resolved now. A new one is not known to match anything before that.
func (g *Group) reregex(old, m *Member, now time.Time) (records []coordinator.Record, resolve []string, err error) {
	before := ""
	if old != nil {
		before = old.Regex
	}
	readers := func(regex string) int {
		n, _ := g.readers.Get(regex)
		return n
	}
	fresh := ""
	if m.Regex != before {
		if m.Regex != "" && readers(m.Regex) == 0 {
			if err := checkRegex(m.Regex); err != nil {
				return nil, nil, err
			}
			fresh = m.Regex
		}
		records = g.forgetRegex(before, 1)
	}
	if g.readers.Len() == 0 && fresh == "" || g.env.resolving[g.ID] {
		return records, nil, nil
	}
	var all []string
	for regex, n := range g.readers.All() {
		if regex != before || m.Regex == before || n > 1 {
			all = append(all, regex)
		}
	}
	if fresh != "" {
		all = append(all, fresh)
	}
	slices.Sort(all)
	if len(all) == 0 || !g.due(all, now.UnixMilli()) {
		return records, nil, nil
	}
	g.env.beginResolve(g.ID)
	return records, all, nil
}

// due reports whether the group's regular expressions must be resolved: one never was, there are new topics, or the last resolution is
// old, since permissions change too. It is never due twice within regexPause.
func (g *Group) due(regexes []string, nowMs int64) bool {
	lastMs, unknown, old := int64(-1), false, false
	for _, r := range g.regexes.All() {
		lastMs = max(lastMs, r.ms)
		old = old || r.version < g.env.NewTopics()
	}
	for _, regex := range regexes {
		_, known := g.regexes.Get(regex)
		unknown = unknown || !known
	}
	age := nowMs - lastMs // negative when the clock was set back; the age is unknown then
	if lastMs >= 0 && age >= 0 && age <= regexPause.Milliseconds() {
		return false
	}
	return unknown || old || age < 0 || age >= g.env.Config.RegexRefreshInterval.Milliseconds()
}

// forgetRegex returns the record that deletes the matches of a regular expression, if its only subscribers are the members that are
// leaving.
func (g *Group) forgetRegex(regex string, leaving int) []coordinator.Record {
	n, _ := g.readers.Get(regex)
	if _, known := g.regexes.Get(regex); !known || n > leaving {
		return nil
	}
	return []coordinator.Record{{Key: &wire.ConsumerGroupRegularExpressionKey{GroupID: g.ID, RegularExpression: regex}}}
}

func (e *Env) beginResolve(group string) {
	if e.resolving == nil {
		e.resolving = map[string]bool{}
	}
	e.resolving[group] = true
}

// EndResolve reports that a resolution of the group is over, whatever its result, so that the next may begin.
func (e *Env) EndResolve(group string) { delete(e.resolving, group) }

// Resolved takes the matches of the regular expressions. A change in them causes a rebalance.
func (g *Group) Resolved(r *Resolution, now time.Time) []coordinator.Record {
	var records []coordinator.Record
	changed := false
	regexes := map[string]resolved{}
	for regex, topics := range r.topics {
		if n, _ := g.readers.Get(regex); n == 0 {
			continue // it has no subscribers left
		}
		before, _ := g.regexes.Get(regex)
		changed = changed || !slices.Equal(before.topics, topics)
		regexes[regex] = resolved{topics: topics, version: r.version, ms: r.ms}
		records = append(records, g.regexRecord(regex, regexes[regex]))
	}
	slices.SortFunc(records, func(a, b coordinator.Record) int {
		return strings.Compare(a.Key.(*wire.ConsumerGroupRegularExpressionKey).RegularExpression, b.Key.(*wire.ConsumerGroupRegularExpressionKey).RegularExpression)
	})
	matches := func(regex string) []string {
		if found, ok := regexes[regex]; ok {
			return found.topics
		}
		return g.matches(regex)
	}
	hash := rebalance.HashOf(g.env.Image(), g.topics(nil, nil, matches))
	if len(regexes) > 0 && (changed || hash != g.Hash || g.targetsUnread()) {
		g.NoteBegan(g.note(history.TopicsChanged, nil, 0, now), g.Epoch+1, now)
		records = append(records, g.epochRecord(g.Epoch+1, hash))
		g.Plan(now)
	}
	return records
}

// targetsUnread reports whether the current target gives a member with a regular expression partitions that it does not read. A change
// to an expression that matches nothing leaves such a target: it changes no matches, nor the group's topics if others read them too.
func (g *Group) targetsUnread() bool {
	if g.Epoch > g.TargetEpoch {
		return false // a new target is due anyway
	}
	for id, m := range g.members.All() {
		if target, _ := g.Target.Get(id); m.Regex != "" && g.readable(m, target).Len() < target.Len() {
			return true
		}
	}
	return false
}

// matches lists the topics that a regular expression matched, none when it is not resolved.
func (g *Group) matches(regex string) []string {
	r, _ := g.regexes.Get(regex)
	return r.topics
}

// reads reports whether a member reads a topic of that name, as far as its regular expression is resolved.
func (g *Group) reads(m *Member, topic string) bool {
	if m.names(topic) || m.Regex == "" {
		return m.names(topic)
	}
	_, matched := slices.BinarySearch(g.matches(m.Regex), topic)
	return matched
}

func (g *Group) replayRegex(regex string, v *wire.ConsumerGroupRegularExpressionValue) {
	if v == nil {
		g.regexes.Delete(regex)
		return
	}
	topics := slices.Clone(v.Topics)
	slices.Sort(topics)
	g.regexes.Set(regex, resolved{topics: topics, version: v.Version, ms: v.Timestamp})
}

// countReader changes the number of members that subscribe to a regular expression.
func (g *Group) countReader(regex string, by int) {
	if regex == "" {
		return
	}
	n, _ := g.readers.Get(regex)
	if n += by; n > 0 {
		g.readers.Set(regex, n)
	} else {
		g.readers.Delete(regex)
	}
}
