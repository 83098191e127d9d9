package memo

import (
	"errors"
	"sync"
	"testing"
)

func TestMemo(t *testing.T) {
	var m Memo[int, string]
	asked := 0
	find := func(value string, err error) func() (string, error) {
		return func() (string, error) { asked++; return value, err }
	}
	if _, err := m.Get(1, find("", errors.New("away"))); err == nil {
		t.Error("the error is lost")
	}
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			if v, err := m.Get(1, find("one", nil)); v != "one" || err != nil {
				t.Errorf("%q, %v", v, err)
			}
		})
	}
	all.Wait()
	if asked != 2 { // the error, and one answer for eight callers
		t.Errorf("asked %d times", asked)
	}
	for i := range 3 * maxEntries {
		m.Get(i, find("", nil))
	}
	if len(m.known) > maxEntries {
		t.Errorf("%d answers are remembered", len(m.known))
	}
}
