package api

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Few topics are looked through and many are found by a map: they are the same.
func TestMerged(t *testing.T) {
	type topic struct {
		name string
		n    int
	}
	m := merged[string, topic]{key: func(t *topic) string { return t.name }}
	var want []topic
	for i := range 200 {
		name := strconv.Itoa(i * i % 61)
		m.of(name, topic{name: name}).n++
		if at := slices.IndexFunc(want, func(t topic) bool { return t.name == name }); at >= 0 {
			want[at].n++
		} else {
			want = append(want, topic{name, 1})
		}
	}
	if !slices.Equal(m.list, want) {
		t.Errorf("%v, want %v", m.list, want)
	}
}

// TestWhatNamesAMillionTopics: an answer is made in a time that is in proportion to the request.
func TestWhatNamesAMillionTopics(t *testing.T) {
	const many = 400_000
	g := newGate(t)
	commit, drop := wire.NewOffsetCommitRequest(), &wire.DeleteGroupsRequest{}
	commit.GroupID = "mine"
	for i := range uint32(many) {
		var id kafka.TopicID
		binary.BigEndian.PutUint32(id[:], i)
		commit.Topics = append(commit.Topics, wire.OffsetCommitRequestTopics{TopicID: id})
		drop.GroupsNames = append(drop.GroupsNames, strconv.Itoa(int(i)))
	}
	g.o.Authorizer = acls{"mine": true}
	done := make(chan string, 1)
	go func() {
		committed := atOnce(t, g.call(10), offsetCommit, commit).(*wire.OffsetCommitResponse)
		dropped := atOnce(t, g.call(2), deleteGroups, drop).(*wire.DeleteGroupsResponse)
		done <- fmt.Sprint(len(committed.Topics), " ", len(dropped.Results))
	}()
	select {
	case got := <-done:
		if want := fmt.Sprint(many, " ", many); got != want {
			t.Errorf("answers for %s, want %s", got, want)
		}
	case <-time.After(time.Minute):
		testrun.TimedOut(t, "no answer came")
	}
}
