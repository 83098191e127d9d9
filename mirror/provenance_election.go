package mirror

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/system/retry"
)

// In provenance mode (active-active replication), only one process at a time may write copies to a region. This file elects it with a
// consumer group: the member that is assigned partition 0 of the mirror's state topic is the writer. The writer also publishes which topics
// it copies, so that a process with a different topic selection is warned.

// sessionTimeout is the session timeout of the election group, and so the time for which a killed writer stays elected.
const sessionTimeout = 10 * time.Second

// whileElected runs work whenever this process is the writer of the region, until ctx ends.
func (c *clusterClients) whileElected(ctx context.Context, work func(context.Context)) error {
	resign := func() {} // the client calls one callback at a time
	assigned := func(_ context.Context, _ *kgo.Client, added map[string][]int32) {
		if !slices.Contains(added[stateTopic], 0) {
			return
		}
		resign()
		term, cancel := context.WithCancel(ctx)
		var working sync.WaitGroup
		working.Go(func() { work(term) })
		resign = func() {
			cancel()
			working.Wait()
		}
	}
	// A cooperative rebalance also calls revoked for a member that keeps its partition, and does not assign that partition again.
	revoked := func(_ context.Context, _ *kgo.Client, removed map[string][]int32) {
		if slices.Contains(removed[stateTopic], 0) {
			resign()
		}
	}
	group, err := c.open("admin", kgo.ConsumerGroup(electionGroup), kgo.ConsumeTopics(stateTopic), kgo.DisableAutoCommit(),
		kgo.SessionTimeout(sessionTimeout), kgo.HeartbeatInterval(2*time.Second),
		kgo.OnPartitionsAssigned(assigned), kgo.OnPartitionsRevoked(revoked), kgo.OnPartitionsLost(revoked))
	if err != nil {
		return err
	}
	group.PauseFetchTopics(stateTopic)
	<-ctx.Done()
	group.CloseAllowingRebalance()
	resign()
	return nil
}

// selectionKey is the key of the record in the state topic in which the writer publishes its topics and topics.exclude. Earlier releases
// skip that record.
const selectionKey = "selection"

// selection is the value of the record with selectionKey.
type selection struct {
	Topics  []string `json:"topics"`
	Exclude []string `json:"exclude"`
}

func (f Flow) selection() []byte {
	text, _ := json.Marshal(selection{f.topics.includeText, f.topics.excludeText})
	return text
}

// publishSelection adds a flow's topic selection to the next transaction, unless the state topic already has it.
func (w *regionWriter) publishSelection(ctx context.Context, f Flow) error {
	stored, err := w.target.table(ctx, stateTopic)
	if err == nil && !bytes.Equal(stored[selectionKey], f.selection()) {
		w.pending = append(w.pending, &kgo.Record{Topic: stateTopic, Key: []byte(selectionKey), Value: f.selection()})
	}
	return err
}

// errWriterCopiesOtherTopics stops a process whose topics are all missing from the selection of the region's elected writer. A region has
// only one writer, so nothing would copy those topics.
var errWriterCopiesOtherTopics = errors.New("a region takes one provenance mirror, so put the topics of both into one file")

// watchWriterSelection compares this process's topics with those of the elected writer until ctx ends. It returns
// errWriterCopiesOtherTopics if they have none in common. If they share some, the properties file is probably being changed in a rolling
// restart, so it only logs the topics that are not copied.
func (c *provenanceCopier) watchWriterSelection(ctx context.Context, s *session) error {
	agreed, logged := time.Now(), ""
	for retry.Sleep(ctx, sessionTimeout/2) == nil {
		var omitted []string
		var shared bool
		if !c.elected.Load() {
			omitted, shared = s.omittedByWriter(ctx)
		}
		if len(omitted) == 0 {
			agreed = time.Now()
		}
		if time.Since(agreed) < 2*sessionTimeout { // the writer may be this process's predecessor
			continue
		}
		text := fmt.Sprintf("the process that writes to %s has a file without the topics %s", c.target, strings.Join(omitted, ", "))
		if !shared {
			return fmt.Errorf("%s: %w", text, errWriterCopiesOtherTopics)
		}
		if text != logged {
			logged = text
			// Verdict: harmless.
			c.log.Error("some topics in the properties file of this standby mirror process are not mirrored, because " + text +
				". Only that active process copies records; restart it with a properties file that includes these topics")
		}
	}
	return nil
}

// omittedByWriter returns the flow's topics that the target's elected writer does not copy, and whether the writer copies any of the flow's
// topics. It returns no topics if a cluster does not respond.
func (s *session) omittedByWriter(ctx context.Context) (omitted []string, shared bool) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var other selection
	stored, _ := s.target.table(ctx, stateTopic)
	if bytes.Equal(stored[selectionKey], s.selection()) || json.Unmarshal(stored[selectionKey], &other) != nil {
		return nil, false
	}
	copied, err1 := newFilter(other.Topics, other.Exclude)
	metadata, err2 := s.matchingTopics(ctx, s.source)
	if errors.Join(err1, err2, s.checkMembers(ctx)) != nil {
		return nil, false
	}
	omitted = slices.DeleteFunc(metadata.topics.Names(), copied.has)
	return omitted, len(omitted) < len(metadata.topics)
}
