package fetchsession

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
)

// Sessions as clients see them are tested through the manager, in replica/session_test.go.

// fetch sends a request for the first partitions of a topic, and returns the id of its session.
func fetch(c *Cache, req Request, partitions int, now time.Time) (int32, error) {
	for p := range int32(partitions) {
		req.Partitions = append(req.Partitions, Partition{Topic: "t", Partition: p, HighWatermark: math.MaxInt64})
	}
	var f Fetch
	read, err := c.Begin(&f, req, now)
	if err != nil {
		return 0, err
	}
	_, id, err := End(c, &f, read, func(p *Partition) Result { return Result{Topic: p.Topic, Partition: p.Partition} }, now)
	return id, err
}

func check(t *testing.T, what string, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func TestEviction(t *testing.T) {
	now := time.Unix(1000, 0)
	c := New(2, 0)
	ids := int32(0)
	c.draw = func() int32 { ids++; return ids }
	create := func(partitions int, follower bool) int32 {
		id, err := fetch(c, Request{Follower: follower}, partitions, now)
		check(t, "a full fetch", err, nil)
		return id
	}
	has := func(id int32) bool { return c.byID[id] != nil }
	a, b := create(3, false), create(5, false)
	check(t, "young sessions are safe", create(9, false), 0)
	f := create(1, true)
	check(t, "but not from a follower's; the smaller is evicted", fmt.Sprint(f != 0, has(a), has(b)), "true false true")
	now = now.Add(sessionEvictable + 1)
	for _, id := range []int32{b, f} {
		_, err := fetch(c, Request{ID: id, Epoch: 1}, 1, now)
		check(t, "use a session", err, nil)
	}
	check(t, "an older, larger one is worth more", create(4, false), 0)
	g := create(6, false)
	check(t, "an older, smaller one is worth less, and a follower's stays", fmt.Sprint(g != 0, has(b), has(f)), "true false true")
	now = now.Add(sessionEvictable + 1)
	h := create(1, false)
	check(t, "the least recently used is evicted, even a follower's", fmt.Sprint(h != 0, has(f), has(g)), "true false true")
	c = New(0, 0)
	check(t, "no slots, no sessions", create(1, false), 0)
}

func TestAFullCacheSearchesOnceASecondForEqualConsumers(t *testing.T) {
	begun := time.Unix(1000, 0)
	c := New(2, 0)
	admits := func(follower bool, after time.Duration) bool {
		id, err := fetch(c, Request{Follower: follower}, 1, begun.Add(after))
		check(t, "a full fetch", err, nil)
		return id != 0
	}
	check(t, "the first slot", admits(false, 0), true)
	check(t, "the second slot", admits(false, 0), true)
	check(t, "a third consumer", admits(false, sessionEvictable), false)
	check(t, "a search would find an unused session now", admits(false, sessionEvictable+time.Millisecond), false)
	check(t, "a follower meanwhile", admits(true, sessionEvictable+time.Millisecond), true)
	check(t, "a consumer after a second", admits(false, sessionEvictable+refusalLifetime), true)
}

func TestEpochWraps(t *testing.T) {
	check(t, "after the last", NextEpoch(math.MaxInt32), 1)
	check(t, "after the first", NextEpoch(0), 1)
}

// TestLimitOfPartitions: beyond the limit a fetch gets no session, and a session that outgrows it is closed.
func TestLimitOfPartitions(t *testing.T) {
	c := New(10, 5)
	create := func() int32 {
		id, err := fetch(c, Request{}, 3, time.Now())
		check(t, "a full fetch", err, nil)
		return id
	}
	id := create()
	check(t, "a session while there is room", id != 0, true)
	check(t, "a session without room", create(), 0)
	_, err := fetch(c, Request{ID: id, Epoch: 1}, 7, time.Now())
	check(t, "a session that outgrows the room", err, kafka.FetchSessionIDNotFound)
	check(t, "sessions and partitions left", fmt.Sprint(c.Count()), "0 0")
	check(t, "a session when there is room again", create() != 0, true)
}

// TestEvictionMakesRoomForPartitions: sessions of clients that are gone must not use up the limit for good.
func TestEvictionMakesRoomForPartitions(t *testing.T) {
	c, now := New(10, 6), time.Unix(1000, 0)
	gets := func(partitions int, follower bool) bool {
		id, err := fetch(c, Request{Follower: follower}, partitions, now)
		check(t, "a full fetch", err, nil)
		return id != 0
	}
	check(t, "two consumers fill the cache", fmt.Sprint(gets(3, false), gets(3, false), gets(1, false)), "true true false")
	check(t, "one that can never fit evicts nothing", fmt.Sprint(gets(7, true), len(c.byID)), "false 2")
	check(t, "a follower evicts both", fmt.Sprint(gets(5, true), len(c.byID)), "true 1")
	check(t, "a follower that others keep out evicts nothing", fmt.Sprint(gets(1, false), gets(2, true), len(c.byID)), "true false 2")
	now = now.Add(sessionEvictable + 1)
	check(t, "a consumer evicts what is idle", fmt.Sprint(gets(6, false), len(c.byID)), "true 1")
}
