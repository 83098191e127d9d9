package watch

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/server/internal/letterstore"
	"github.com/millrace-io/millrace/server/internal/observe"
	"github.com/millrace-io/millrace/server/internal/sharepartition"
)

// lettersEvery is the time between two checks of the dead letters in the internal topic.
const lettersEvery = 5 * time.Second

func checkDeadLetters(n *observe.Parts, r *finding.Round) {
	for name, err := range n.DeadLetters.Unusable() {
		r.See(finding.GroupDeadLettersFailing, finding.Subject("group", name),
			fmt.Sprintf("the dead letters of the group %s cannot be written: %s", name, *kafka.MessageOf(err)))
	}
}

// checkUnhandledLetters reports the dead letters in the internal topic that were neither resent nor dismissed.
func (f *Watcher) checkUnhandledLetters(ctx context.Context, r *finding.Round) error {
	n := f.node.Parts()
	all, err := n.Letters.Backlogs(ctx)
	for group, backlogs := range all {
		var parts []string
		for _, b := range backlogs {
			parts = append(parts, fmt.Sprintf("%s of %s, %s", amount.Of(b.Count, "dead letter"), b.Topic, expiryOf(n, b, time.Now())))
		}
		r.See(finding.GroupDeadLettersUnhandled, finding.Subject("group", group),
			fmt.Sprintf("the group %s has %s", group, strings.Join(parts, "; and ")))
	}
	return err
}

// expiryOf says when the first record of a backlog can be deleted.
func expiryOf(n *observe.Parts, b letterstore.Backlog, now time.Time) string {
	image := n.Loader.Image()
	if image.Topic(b.Topic) == nil {
		return "which was deleted"
	}
	log, _ := n.Configs.OfTopic(image, b.Topic)
	var bySize string
	if log.RetentionBytes >= 0 {
		bySize = ", or when the partition exceeds retention.bytes"
	}
	at := time.UnixMilli(b.OldestMs).Add(amount.Millis(log.RetentionMs))
	switch {
	case log.Compact && !log.Delete:
		return "whose originals expire when compaction replaces them"
	case log.RetentionMs < 0 && bySize != "":
		return "whose originals expire when the partition exceeds retention.bytes"
	case log.RetentionMs < 0:
		return "whose originals do not expire"
	case at.Before(now):
		return "whose originals have been expiring since " + at.UTC().Format(time.RFC3339)
	}
	return "whose originals expire from " + at.UTC().Format(time.RFC3339) + bySize
}

// NoteFailedRecords is sharepartition.Options.OnFailed.
func (f *Watcher) NoteFailedRecords(l sharepartition.FailedRecords) {
	subject := finding.Subject("group", l.Group)
	records := fmt.Sprintf("%s of %s-%d", amount.Of(l.Count, "record"), l.Topic, l.Partition)
	offsets := fmt.Sprintf("within the offsets %d to %d", l.First, l.Last)
	switch l.Outcome {
	case sharepartition.LimitReached:
		f.Board.Event(finding.GroupDeliveryLimitReached, subject,
			fmt.Sprintf("the group %s has archived %s at its delivery limit, %s", l.Group, records, offsets))
	case sharepartition.Retried:
		f.Board.Event(finding.GroupDeadLettersFailing, subject,
			fmt.Sprintf("the group %s retries %s, %s, because their dead letters cannot be written: %s", l.Group, records, offsets, cause(l.Err)))
	case sharepartition.Lost:
		f.Board.Event(finding.GroupDeadLettersLost, subject,
			fmt.Sprintf("the group %s has archived %s without dead letters, %s: %s", l.Group, records, offsets, cause(l.Err)))
	}
}
