package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// ErrStateLoss is the error of a topology that would lose state which the application has built. Run has changed nothing then, and the
// error's text says how to keep the state or accept the loss.
var ErrStateLoss = errors.New("this version of the application would lose state")

// generatedNumber matches the part of a generated name that changes when an operator is added before it.
var generatedNumber = regexp.MustCompile(`\d{10}`)

func isChangelog(topic string) bool { return copyrules.RoleOf(topic) == copyrules.Changelog }

// looksInternal reports whether a topic is named like an internal topic of this application.
func (i *instance) looksInternal(topic string) bool {
	return copyrules.InternalTo(topic, i.config.ApplicationID)
}

// changelogHash identifies a changelog in a checkpoint. A topic that is deleted and created again gets another hash.
func changelogHash(topic string, id kadm.TopicID) uint32 {
	return crc32.ChecksumIEEE(append(id[:], topic...))
}

// deploy compares a topology with what earlier versions of the application have left in the cluster. Its lists name internal topics
// without the application id.
type deploy struct {
	*instance
	topics    kadm.TopicDetails
	committed map[kafka.TopicPartition]checkpoint
	missing   []string // the topology needs them, and they do not exist
	unused    []string // they exist, and the topology does not need them
	lost      []string // Config.Abandon would accept their loss
	problems  []string

	subscribed []string // the full names of the topics that the group's present members read
}

// checkDeploy returns ErrStateLoss if the topology would continue from the committed offsets without the state that belongs to them.
func (i *instance) checkDeploy(ctx context.Context, topics kadm.TopicDetails) (err error) {
	d := &deploy{instance: i, topics: topics}
	d.compareTopics(ctx)
	restarted := i.app.deployed.Load()
	if len(d.unused) == 0 && len(i.top.logged()) == 0 || restarted && !slices.ContainsFunc(d.missing, isChangelog) {
		return nil
	}
	d.committed, err = i.awaitCheckpoints(ctx, nil, lastCommitted)
	if err != nil || len(d.committed) == 0 {
		return err
	}
	if err := d.checkDeleted(); err != nil || restarted { // at a restart, the state of a newer version beside this one is no reason to stop
		return err
	}
	if err := d.findSubscribed(ctx); err != nil {
		return err
	}
	for _, topic := range d.unused {
		if err := d.checkUnused(ctx, topic); err != nil {
			return restartIfChanged(err)
		}
	}
	for _, s := range i.top.logged() {
		d.checkStore(s)
	}
	if len(d.problems) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s. %s", ErrStateLoss, strings.Join(d.problems, "; "), d.advice())
}

// checkDeleted returns ErrStateLoss if a changelog is missing, and a checkpoint of its store's input counts more stores than there are
// changelogs left. The hashes in the checkpoint cannot tell that, because a restore from a backup changes them too.
func (d *deploy) checkDeleted() error {
	left := map[string]int{} // by the topic that feeds them
	for _, s := range d.top.logged() {
		if !slices.Contains(d.missing, s.changelog) {
			for _, topic := range d.topicsOf(s.sources...) {
				left[topic]++
			}
		}
	}
	for _, topic := range d.unused { // one that no checkpoint names is a leftover, and accounts for no store
		for input := range d.shapesOf(d.config.ApplicationID + "-" + topic) {
			left[input]++
		}
	}
	for _, s := range d.top.logged() {
		if !slices.Contains(d.missing, s.changelog) || slices.Contains(d.config.Abandon, s.changelog) {
			continue
		}
		inputs := d.topicsOf(s.sources...)
		for tp, c := range d.committed {
			if slices.Contains(inputs, tp.Topic) && len(c.stores) > left[tp.Topic] &&
				slices.ContainsFunc(c.stores, func(was storeShape) bool { return was.kind == s.kind }) {
				return fmt.Errorf("%w: the changelog %s does not exist, although the offsets of %s were committed with such a store. Restore "+
					"the topic, or reset the application. To continue with an empty store, add %q to Config.Abandon. See "+
					"docs/use/streams-deploys.md", ErrStateLoss, d.name(s.changelog, true), tp.Topic, s.changelog)
			}
		}
	}
	return nil
}

// compareTopics finds the missing and the unused topics.
func (d *deploy) compareTopics(ctx context.Context) {
	prefix, used := d.config.ApplicationID+"-", map[string]bool{}
	for _, n := range d.top.nodes {
		used[n.topic] = true
	}
	for _, topic := range d.top.internalTopics() {
		used[d.name(topic, true)] = true
		if !d.topics.Has(d.name(topic, true)) {
			d.missing = append(d.missing, topic)
		}
	}
	groups := sync.OnceValue(func() []string {
		listed, _ := d.admin.ListGroups(ctx) // without the list, the check errs on the side of refusing
		return listed.Groups()
	})
	for _, name := range d.topics.Names() {
		if d.looksInternal(name) && !used[name] && copyrules.OwnedBy(name, d.config.ApplicationID, groups()) {
			d.unused = append(d.unused, strings.TrimPrefix(name, prefix))
		}
	}
}

// findSubscribed asks what the running instances read, if this version leaves a repartition topic behind.
func (d *deploy) findSubscribed(ctx context.Context) error {
	if !slices.ContainsFunc(d.unused, func(topic string) bool { return !isChangelog(topic) }) {
		return nil
	}
	for {
		groups, err := d.admin.DescribeGroups(ctx, d.config.ApplicationID)
		group := groups[d.config.ApplicationID]
		if err := cmp.Or(err, group.Err); err != nil {
			return fmt.Errorf("describing the group %s: %w", d.config.ApplicationID, err)
		}
		if d.subscribed = group.JoinTopics(); len(d.subscribed) > 0 || len(group.Members) == 0 || group.State == "Stable" {
			return nil
		}
		if err := retry.Sleep(ctx, 200*time.Millisecond); err != nil { // during a rebalance the coordinator omits the subscriptions
			return err
		}
	}
}

// shapesOf returns what the checkpoints say about the store of a changelog, by the topic that has fed it.
func (d *deploy) shapesOf(changelog string) map[string]storeShape {
	hash, shapes := changelogHash(changelog, d.topics[changelog].ID), map[string]storeShape{}
	for tp, c := range d.committed {
		for _, shape := range c.stores {
			if shape.changelog == hash {
				shapes[tp.Topic] = shape
			}
		}
	}
	return shapes
}

// hasCommitted reports whether some checkpoint has a shape. That of an idle partition can be from an earlier version.
func (d *deploy) hasCommitted(shape storeShape) bool {
	for _, c := range d.committed {
		if slices.Contains(c.stores, shape) {
			return true
		}
	}
	return false
}

// processed reports whether an application, and not a reset, has committed an offset of a topic.
func (d *deploy) processed(topic string, least author) bool {
	for tp, c := range d.committed {
		if tp.Topic == topic && c.author >= least {
			return true
		}
	}
	return false
}

// checkUnused reports an unused topic that has state, unprocessed records or writers. If no checkpoint mentions the topic and no new one
// replaces it, it may have been left long ago; an unchanged application must start then.
func (d *deploy) checkUnused(ctx context.Context, topic string) error {
	name := d.config.ApplicationID + "-" + topic
	if slices.Contains(d.config.Abandon, topic) {
		return nil
	}
	if slices.Contains(d.subscribed, name) {
		d.lose(topic, "running instances still write the repartition topic %s, which this version does not read, so stop them first", name)
		return nil
	}
	if filled, err := d.hasRecords(ctx, name); err != nil || !filled {
		return err
	}
	replaced := slices.ContainsFunc(d.missing, func(other string) bool { return isChangelog(other) == isChangelog(topic) })
	switch {
	case !replaced && len(d.shapesOf(name)) == 0 && !d.processed(name, byThisPackage):
		// Verdict: harmless.
		d.app.warn(name, "streams: the topology does not use an internal topic that has records; delete it, or list it in Config.Abandon", "topic", name)
	case isChangelog(topic):
		d.lose(topic, "no store uses the changelog %s any more", name)
	default:
		d.lose(topic, "the repartition topic %s has unprocessed records, and is not read any more", name)
	}
	return nil
}

// hasRecords reports whether a topic has a record that the group has not committed.
func (d *deploy) hasRecords(ctx context.Context, topic string) (bool, error) {
	tail := scan.Tail{Client: d.client, Topic: topic, Isolation: scan.Settled}
	ranges, err := tail.Ranges(ctx)
	for n, r := range ranges {
		ranges[n].From = min(r.To, max(r.From, d.committed[kafka.TopicPartition{Topic: topic, Partition: r.Partition}].offset))
	}
	found := errors.New("found a record")
	if err == nil {
		err = tail.Read(ctx, ranges, func(p scan.Part) error {
			if len(p.Records) > 0 {
				return found
			}
			return nil
		})
	}
	if errors.Is(err, found) || errors.Is(err, kerr.TopicAuthorizationFailed) {
		return true, nil
	}
	return false, err
}

// checkStore reports a store that would begin without the rows of its table, or with the contents of another store.
func (d *deploy) checkStore(s *store) {
	name := d.name(s.changelog, true)
	if !d.topics.Has(name) {
		for _, source := range d.top.tableSourcesOf(s) {
			if d.processed(source.topic, byOtherWriter) {
				d.lose(s.changelog, "the new store %s would lack the rows of the topic %s that were read already, unless the group's offsets "+
					"of that topic are reset", s.name, source.topic)
			}
		}
		return
	}
	shapes := d.shapesOf(name)
	for _, topic := range slices.Sorted(maps.Keys(shapes)) {
		switch was := shapes[topic]; {
		case was.kind != s.kind:
			d.problems = append(d.problems, fmt.Sprintf("the changelog %s belongs to another kind of store, so the store %s needs a new name", name, s.name))
			return
		case generatedNumber.MatchString(s.name) && d.sources[topic] != nil && !slices.Contains(d.topicsOf(s.sources...), topic):
			d.lose(s.changelog, "the changelog %s has state from the topic %s, and its generated name now belongs to an operator with other input", name, topic)
			return
		case was.size != s.size && !d.hasCommitted(storeShape{was.changelog, s.kind, s.size}) && !slices.Contains(d.config.Abandon, s.changelog):
			// The advice must not offer Config.Abandon, which keeps the stored windows as long as the store has its name.
			d.problems = append(d.problems, fmt.Sprintf("the changelog %s has windows of %v, which would count as windows of %v, "+
				"so the store %s needs a new name", name, time.Duration(was.size)*time.Millisecond, time.Duration(s.size)*time.Millisecond, s.name))
			return
		}
	}
}

// lose notes a problem with a topic, unless Config.Abandon accepts it.
func (d *deploy) lose(topic, format string, a ...any) {
	if !slices.Contains(d.config.Abandon, topic) {
		d.lost = append(d.lost, topic)
		d.problems = append(d.problems, fmt.Sprintf(format, a...))
	}
}

// advice says how to continue. It pairs unused and missing topics whose names differ only in their numbers, in their order.
func (d *deploy) advice() string {
	renamed, missing := map[string]string{}, slices.Clone(d.missing)
	for _, former := range d.unused {
		at := slices.IndexFunc(missing, func(now string) bool {
			return generatedNumber.ReplaceAllString(now, "") == generatedNumber.ReplaceAllString(former, "")
		})
		if at >= 0 && !slices.Contains(d.config.Abandon, former) {
			renamed[former] = missing[at]
			missing = slices.Delete(missing, at, at+1)
		}
	}
	text := "To keep the state, give each store its old name with streams.Store and each repartition topic with streams.Topic, or set Config.Renamed"
	if len(renamed) > 0 {
		text += fmt.Sprintf(" (a guess from the names: %#v)", renamed)
	}
	if len(d.lost) > 0 {
		text += fmt.Sprintf(". To accept the loss, add %#v to Config.Abandon", d.lost)
	}
	return text + ". See docs/use/streams-deploys.md"
}

// layoutHash is equal for the versions of an application whose tasks have the same inputs and stores, and which can thus share work.
func (i *instance) layoutHash() string {
	groups := map[string]int{}
	for topic, n := range i.sources {
		groups[topic] = n.group
	}
	for _, s := range i.top.logged() {
		groups[i.name(s.changelog, true)] = s.nodes[0].group
	}
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(fmt.Append(nil, groups))) // fmt sorts the keys
}
