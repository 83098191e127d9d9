// Package storetest checks the contract of store.Store.
package storetest

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// Contract tests an empty store without Object Lock.
func Contract(t *testing.T, s store.Store) {
	ctx := t.Context()
	is := func(err, want error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
	lists := func(prefix string, want ...string) {
		t.Helper()
		all, err := s.List(ctx, prefix)
		if is(err, nil); !slices.EqualFunc(all, want, func(o store.Object, key string) bool { return o.Key == key && !o.Modified.IsZero() }) {
			t.Fatalf("%s: got %v, want %v", prefix, all, want)
		}
	}
	lists("f/")
	ref, err := s.Put(ctx, "f/b", []byte("0123456789"))
	is(err, nil)
	for key, want := range map[string]error{"f/a": nil, "top": nil, "f/b": store.ErrExists} {
		_, err = s.Put(ctx, key, nil)
		is(err, want)
	}
	lists("f/", "f/a", "f/b")
	lists("f/b", "f/b")
	lists("top", "top")
	for r, want := range map[[2]int64]string{{0, 1}: "0", {3, 4}: "3456", {8, 1 << 30}: "89", {10, 1}: "", {20, 1}: "", {2, 0}: ""} {
		if got, err := s.Get(ctx, ref, r[0], r[1]); err != nil || string(got) != want {
			t.Errorf("range %v: %q, %v", r, got, err)
		}
	}
	_, err = s.Get(ctx, store.Ref{Key: "f/b", Version: "of-another-bucket"}, 0, 1)
	is(err, nil)
	is(s.Delete(ctx, ref), nil)
	is(s.Delete(ctx, ref), nil)
	_, err = s.Get(ctx, ref, 0, 1)
	is(err, store.ErrMissing)
	lists("f/", "f/a")
	if lock, err := s.Retention(ctx); lock != 0 || err != nil {
		t.Errorf("retention: %v, %v", lock, err)
	}
	ended, cancel := context.WithCancel(ctx)
	cancel()
	_, err = s.List(ended, "f/")
	is(err, context.Canceled)
}

// OneWinner tests that exactly one of several concurrent writers of a key succeeds.
func OneWinner(t *testing.T, s store.Store) {
	var writers sync.WaitGroup
	var winners atomic.Int32
	for i := range byte(8) {
		writers.Go(func() {
			if _, err := s.Put(t.Context(), "race/key", []byte{i}); err == nil {
				winners.Add(1)
			}
		})
	}
	if writers.Wait(); winners.Load() != 1 {
		t.Errorf("%d writers succeeded", winners.Load())
	}
}
