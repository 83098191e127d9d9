package health

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/amount"
)

const (
	// maxCheckedLetters bounds what a check reads of one dead-letter topic.
	maxCheckedLetters = 100_000
	// lettersTTLFactor is how many times its duration the result of checkLetters is cached.
	lettersTTLFactor = 20
)

// checkLetters looks for unhandled letters in the dead-letter topics of share groups. No node can, because the letters, their receipts and
// the offsets of their readers are on different brokers. The nodes report the letters of the internal topic.
func (e *Examiner) checkLetters(ctx context.Context, l *snapshot) topicCheck {
	if e.last != nil && l.at.Before(e.last.letters.until) {
		return e.last.letters
	}
	// A client that may not describe the brokers' settings cannot list the groups' either. It would also wait for an unreachable broker.
	if !l.reporting() || slices.ContainsFunc(l.brokers, func(v *visit) bool { return !isMillrace(v.settings) }) {
		return topicCheck{}
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, e.timeout)
	defer cancel()
	findings, err := l.unreadLetters(ctx, e.client)
	if err != nil {
		f := found(finding.CheckUnknown, finding.Subject("check", "dead letters"), "the dead-letter topics cannot be checked: %v", err)
		findings = append(findings, early(f))
	}
	return topicCheck{findings, time.Now().Add(lettersTTLFactor * time.Since(began))}
}

func (l *snapshot) unreadLetters(ctx context.Context, client *kgo.Client) (findings []finding.Finding, err error) {
	queues, err := l.deadLetterTopics(ctx)
	if len(queues) == 0 {
		return nil, err
	}
	all, err := groups.List(ctx, client, nil, nil)
	if err != nil {
		return nil, err
	}
	groups.FetchOffsets(ctx, client, all...)
	read := map[string]bool{} // the findings about a group's lag cover what it reads
	for _, g := range all {
		for _, tp := range g.Committed() {
			read[tp.Topic] = true
		}
	}
	for _, group := range slices.Sorted(maps.Keys(queues)) {
		if read[queues[group]] {
			continue
		}
		text, failed := l.describeLetters(ctx, client, group)
		if text != "" {
			findings = append(findings, found(finding.GroupDeadLetterTopicUnread, finding.Subject("group", group), "%s", text))
		}
		err = errors.Join(err, failed)
	}
	return findings, err
}

// deadLetterTopics returns the existing dead-letter topic of each group that has one, and that the client may describe.
func (l *snapshot) deadLetterTopics(ctx context.Context) (map[string]string, error) {
	request := kmsg.NewPtrListConfigResourcesRequest()
	request.ResourceTypes = []int8{int8(configs.Group)}
	response, err := request.RequestWith(ctx, l.source)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, r := range response.ConfigResources {
		names = append(names, r.Name)
	}
	if len(names) == 0 {
		return nil, kafkaerr.Code(response.ErrorCode, nil)
	}
	described, err := configs.Query{Kind: configs.Group, Keys: []string{transfer.QueueKey}}.Describe(ctx, l.source, names...)
	queues := map[string]string{}
	for group, d := range described {
		if topic := textOf(d.Entries, transfer.QueueKey); l.meta.Topics.Has(topic) {
			queues[group] = topic
		}
	}
	return queues, err
}

// describeLetters says how many letters of a group were not resent, and when their records expire. It returns "" if there are none.
func (l *snapshot) describeLetters(ctx context.Context, client *kgo.Client, group string) (string, error) {
	q, err := transfer.FindQueue(ctx, client, group)
	if err != nil {
		return "", err
	}
	u, err := q.Unhandled(ctx, maxCheckedLetters)
	if u.Count == 0 {
		return "", err
	}
	letters := amount.Of(u.Count, "dead letter")
	if err != nil {
		letters = "at least " + letters
	}
	text := fmt.Sprintf("the group %s has %s in %s", group, letters, q.Topic)
	const retentionKey = "retention.ms"
	settings, _ := configs.Query{Kind: configs.Topic, Keys: []string{retentionKey}}.Of(ctx, l.source, u.Topic) // the topic may be gone
	if ms, err := strconv.ParseInt(textOf(settings, retentionKey), 10, 64); err == nil && ms >= 0 {
		at := u.Oldest.Add(amount.Millis(ms))
		text += fmt.Sprintf(", the first of whose records expires in %s by %s", u.Topic, at.UTC().Format(time.RFC3339))
	}
	return text, nil
}
