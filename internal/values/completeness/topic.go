package completeness

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// Topic has the last state of each table that has had a break. A source creates it at the first break, with one compacted partition:
//
//	key     TOPIC WRITER TABLE
//	value   ID STATE, where ID is that of the table's topic
//
// A state arrives there only after the records of the snapshots that it counts as complete.
const Topic = copyrules.BreaksTopic

// Announcement is a record of Topic.
type Announcement struct {
	State
	TopicID string
}

// Record returns the record of an announcement.
func (a Announcement) Record() *kgo.Record {
	return &kgo.Record{Topic: Topic, Key: []byte(a.Topic + " " + string(a.Writer) + " " + a.Table), Value: []byte(a.TopicID + " " + a.State.String())}
}

// Announced returns the announcements about some topics. A reader of a topic must call it before it asks for the end offsets.
// A client that may not read Topic gets none, and so learns of a break only from the next record.
func Announced(ctx context.Context, client *kgo.Client, topics ...string) ([]Announcement, error) {
	last := map[string]Announcement{}
	tail := scan.Tail{Client: client, Topic: Topic, Isolation: scan.Uncommitted}
	err := tail.ReadNew(ctx, nil, func(r *kgo.Record) {
		if topic, _, _ := strings.Cut(string(r.Key), " "); !slices.Contains(topics, topic) {
			return
		}
		id, text, _ := strings.Cut(string(r.Value), " ")
		if s, err := Parse(text); err != nil { // a tombstone, or the format of a later release
			delete(last, string(r.Key))
		} else if s.Version >= last[string(r.Key)].Version { // a task that was replaced may write late
			last[string(r.Key)] = Announcement{s, id}
		}
	})
	if errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading the breaks of captured tables from %s: %w", Topic, err)
	}
	return slices.Collect(maps.Values(last)), nil
}

// Open returns the check of a topic, with the states that are announced for it.
func Open(ctx context.Context, client *kgo.Client, topic kadm.TopicDetail) (*Check, error) {
	c := NewCheck(topic.Topic)
	return c, c.Refresh(ctx, client, topic)
}

// Refresh learns the states that are announced for the topic by now.
func (c *Check) Refresh(ctx context.Context, client *kgo.Client, topic kadm.TopicDetail) error {
	announced, err := Announced(ctx, client, topic.Topic)
	for _, a := range announced {
		c.learnAnnounced(a, topic.ID)
	}
	c.unannounced = len(c.states) == 0 || c.unannounced && len(announced) == 0
	return err
}

// learnAnnounced takes an announcement if it is about the topic with an id, or about its original. A restored topic may lack the snapshot
// that the state counts on, so it is incomplete unless one of its records has that state too.
func (c *Check) learnAnnounced(a Announcement, id kadm.TopicID) {
	original, _ := base64.StdEncoding.DecodeString(a.TopicID)
	switch {
	case a.TopicID == id.String():
		c.Learn(a.State)
	case len(original) == len(id) && copyrules.Related(kafka.TopicID(original), kafka.TopicID(id)):
		a.Open, a.Columns, a.Floor = a.Open|Missing, nil, 0
		c.Learn(a.State)
	}
}
