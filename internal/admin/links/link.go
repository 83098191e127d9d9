// Package links creates, watches, promotes and verifies the links of a Millrace cluster, for the CLI and the console.
//
// A link copies topics of another cluster, its source, with their offsets. This package talks only to the cluster that has the link. Its
// brokers hold the credentials for the source, and relay requests to it where needed.
package links

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
)

const resourceLink = kmsg.ConfigResourceType(kafka.ResourceLink)

// ErrUnsupported is the error of a cluster that cannot have links.
var ErrUnsupported = errors.New("this cluster has no links: it is Apache Kafka, or an earlier Millrace")

// Missing is the error of a link that does not exist.
type Missing struct{ Name, Near string }

func (m *Missing) Error() string {
	if m.Near != "" {
		return fmt.Sprintf("there is no link %q; did you mean %s?", m.Name, m.Near)
	}
	return fmt.Sprintf("there is no link %q", m.Name)
}

func (m *Missing) Unwrap() error { return kerr.ResourceNotFound }

// Refusal is the error of a request that does not fit the state of the link. Nothing was changed.
type Refusal struct{ Text string }

func (r *Refusal) Error() string { return r.Text }

func refusef(format string, args ...any) error { return &Refusal{fmt.Sprintf(format, args...)} }

// Link is a link that exists.
type Link struct {
	Name      string
	Settings  map[string]string // as they were when it was opened; a secret is ""
	CheckOnly bool              // Pause, Resume, Restart, Back and Delete make their checks and change nothing
	// IgnoreWorkers lets Back proceed in standby mode while Connect workers run connectors.
	IgnoreWorkers bool
	// IgnoreGroups lets Back proceed in standby mode although the standby lacks the offsets of groups.
	IgnoreGroups bool
	// Force lets Back proceed despite SwapWarnings, and lets Back and Resume truncate although a group cannot be moved back.
	Force bool
	// Moved are the offsets that Back and Resume have lowered, or would lower with CheckOnly.
	Moved []MovedOffset
	// OnlyHere names the groups that Back and Resume have found with offsets in a standby and none at its source, although link.groups selects
	// them. They may be this cluster's own, so they are not deleted. One that has run only in a drill would skip records after a failover.
	OnlyHere    []string
	client      *kgo.Client
	connections *connections // nil unless the link is from concurrent
}

func (l *Link) paused() bool { return config.IsTrue(l.Settings[kafka.LinkPaused]) }

// List returns the names of the links, sorted.
func List(ctx context.Context, client *kgo.Client) ([]string, error) {
	request := kmsg.NewPtrListConfigResourcesRequest()
	request.ResourceTypes = []int8{int8(kafka.ResourceLink)}
	response, err := request.RequestWith(ctx, client)
	if err == nil {
		err = kafkaerr.Code(response.ErrorCode, nil)
	}
	if kafkaerr.Unsupported(err) || err == nil && response.Version == 0 {
		return nil, ErrUnsupported
	}
	if err != nil {
		return nil, err
	}
	names := []string{}
	for _, r := range response.ConfigResources {
		names = append(names, r.Name)
	}
	slices.Sort(names)
	return names, nil
}

// Open reads the settings of a link.
func Open(ctx context.Context, client *kgo.Client, name string) (*Link, error) {
	all, err := describe(ctx, client, resourceLink, []string{name})
	if settings := all[name]; settings != nil {
		return &Link{Name: name, Settings: settings, client: client}, nil
	}
	names, listErr := List(ctx, client)
	switch {
	case listErr != nil:
		return nil, listErr
	case err != nil && slices.Contains(names, name):
		return nil, err
	}
	return nil, &Missing{name, config.Nearest(name, slices.Values(names))}
}

// Create stores a link. A broker first connects to the source and tries the rights there; the error names each one that is missing.
// With dryRun nothing is stored, and the link is nil.
func Create(ctx context.Context, client *kgo.Client, name string, settings map[string]string, dryRun bool) (*Link, error) {
	names, err := List(ctx, client)
	if err != nil {
		return nil, err
	}
	if slices.Contains(names, name) {
		return nil, refusef("the link %s exists already; `millrace link alter %[1]s` changes it", name)
	}
	if err := alter(ctx, client, dryRun, change(resourceLink, name, settings)); err != nil || dryRun {
		return nil, err
	}
	if err := awaitSettings(ctx, client, resourceLink, []string{name}, func(s map[string]string) bool { return s != nil }); err != nil {
		return nil, err
	}
	return Open(ctx, client, name)
}

// IsDismissal reports whether a change of settings only dismisses the finding of a forced promotion. The source is then usually still
// lost, so no step of such a change may wait for it.
func IsDismissal(set map[string]string, unset []string) bool {
	return len(set) == 0 && slices.Equal(unset, []string{linkproto.ConnectorsAheadKey})
}

// Alter sets and deletes settings after the checks of Create, and returns the link as it is then.
func (l *Link) Alter(ctx context.Context, set map[string]string, unset []string, dryRun bool) (*Link, error) {
	if slices.Contains(unset, kafka.LinkServers) { // for the brokers that is Delete
		return nil, refusef("a link needs %s; `millrace link delete %s` deletes the link", kafka.LinkServers, l.Name)
	}
	c := change(resourceLink, l.Name, set, unset...)
	if dryRun || !IsDismissal(set, unset) { // the checks need the source
		if err := alter(ctx, l.client, true, c); err != nil || dryRun {
			return l, err
		}
	}
	if err := alter(ctx, l.client, false, c); err != nil {
		return nil, err
	}
	settle(ctx, l.client, c)
	return Open(ctx, l.client, l.Name)
}

// Delete deletes the link. The brokers refuse that while it has copies.
func (l *Link) Delete(ctx context.Context) error {
	if err := alter(ctx, l.client, l.CheckOnly, change(resourceLink, l.Name, nil, kafka.LinkServers)); err != nil || l.CheckOnly {
		return err
	}
	return awaitSettings(ctx, l.client, resourceLink, []string{l.Name}, func(s map[string]string) bool { return s == nil })
}

// Left returns the topics that were promoted or deleted here, which the link does not copy again.
func (l *Link) Left() []string {
	left := []string{}
	for _, key := range slices.Sorted(maps.Keys(l.Settings)) {
		if topic, is := strings.CutPrefix(key, kafka.LinkLeft); is {
			left = append(left, topic)
		}
	}
	return left
}

// Pause stops the copying of some topics. Without topics it stops the whole link, which then takes no new topics and no offsets either.
func (l *Link) Pause(ctx context.Context, topics []string) error {
	paused := map[string]string{kafka.LinkPaused: "true"}
	if len(topics) == 0 {
		return l.apply(ctx, change(resourceLink, l.Name, paused))
	}
	return l.alterCopies(ctx, topics, paused)
}

// Resume undoes Pause. maxTruncate is how many records each partition of the topics may delete because the source lacks them.
func (l *Link) Resume(ctx context.Context, topics []string, maxTruncate int64) error {
	switch {
	case maxTruncate < 0:
		return refusef("a cut of %d records is not possible", maxTruncate)
	case len(topics) == 0 && maxTruncate > 0:
		return refusef("a cut deletes records, so it needs the names of the topics")
	case len(topics) == 0:
		return l.resumeAll(ctx)
	case l.paused():
		return refusef("the whole link is paused; `millrace link resume %s` resumes it", l.Name)
	case maxTruncate > 0:
		if err := l.refuseInSwap(ctx, topics); err != nil {
			return err
		}
		truncationOffsets, err := l.divergences(ctx, topics, maxTruncate)
		if err != nil {
			return err
		}
		if l.Moved, err = l.rewindGroups(ctx, truncationOffsets); err != nil {
			return err
		}
		return l.alterCopies(ctx, topics, map[string]string{kafka.TopicLinkCut: fmt.Sprint(maxTruncate)}, kafka.LinkPaused)
	}
	return l.alterCopies(ctx, topics, nil, kafka.LinkPaused)
}

func (l *Link) resumeAll(ctx context.Context) error {
	if l.paused() { // the controller resumes its topics
		return l.apply(ctx, change(resourceLink, l.Name, nil, kafka.LinkPaused))
	}
	topics, err := l.Topics(ctx)
	if err != nil {
		return err
	}
	return l.apply(ctx, changeTopics(topics, nil, kafka.LinkPaused)...)
}

// Restart deletes what copies have, and replicates them again from the start.
func (l *Link) Restart(ctx context.Context, topics []string) error {
	if err := l.refuseInSwap(ctx, topics); err != nil {
		return err
	}
	return l.alterCopies(ctx, topics, map[string]string{kafka.TopicLinkRestart: "true"})
}

// refuseInSwap returns an error if one of the topics has records that the other side of a planned swap has yet to copy. The brokers
// would not delete them now, but they would remember the request.
func (l *Link) refuseInSwap(ctx context.Context, names []string) error {
	topics, err := l.chosen(ctx, names)
	if err != nil {
		return err
	}
	copies, err := l.progress(ctx, topics)
	for _, t := range copies {
		for _, p := range t.Partitions {
			if strings.HasPrefix(p.Note, linkproto.Ahead) {
				return refusef("partition %d of %s: %s", p.Partition, t.Topic, p.Note)
			}
		}
	}
	return err
}

func (l *Link) alterCopies(ctx context.Context, topics []string, set map[string]string, unset ...string) error {
	all, err := l.topics(ctx)
	if err != nil {
		return err
	}
	chosen, err := all.choose(topics, l.copies)
	if err != nil {
		return err
	}
	return l.apply(ctx, changeTopics(chosen.names(), set, unset...)...)
}

func (l *Link) apply(ctx context.Context, changes ...resourceChange) error {
	if l.CheckOnly && len(changes) == 1 && changes[0].ResourceType == resourceLink {
		// To validate a link, a broker tries its source. A pause needs no source.
		return access.OnCluster(ctx, l.client, kmsg.ACLOperationAlterConfigs)
	}
	err := alter(ctx, l.client, l.CheckOnly, changes...)
	if err == nil && !l.CheckOnly && len(changes) > 0 {
		settle(ctx, l.client, changes[len(changes)-1])
	}
	return err
}
