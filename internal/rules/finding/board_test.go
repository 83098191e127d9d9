package finding

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// The tests borrow the code CheckUnknown, which has the default delay.
var delayed = CheckUnknown

// withBoard runs a board with one source in a bubble. The test sets what the source does, and lets time pass.
func withBoard(t *testing.T, test func(t *testing.T, b *Board, set func(func(*Round) error))) {
	synctest.Test(t, func(t *testing.T) {
		var look atomic.Pointer[func(*Round) error]
		set := func(f func(*Round) error) { look.Store(&f) }
		set(func(*Round) error { return nil })
		b := NewBoard()
		b.Add(Source{Name: "things", Check: func(_ context.Context, r *Round) error { return (*look.Load())(r) }})
		go b.Run(t.Context())
		time.Sleep(time.Millisecond)
		test(t, b, set)
	})
}

// after lets time pass, and compares the list with "severity subject" of each finding.
func after(t *testing.T, b *Board, d time.Duration, want ...string) []Finding {
	t.Helper()
	time.Sleep(d)
	synctest.Wait()
	list := b.List()
	var got []string
	for _, f := range list {
		got = append(got, f.Severity.String()+" "+f.Subject)
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("the board lists %q, want %q", got, want)
	}
	return list
}

func sees(subject string) func(*Round) error {
	return func(r *Round) error {
		r.See(delayed, subject, "wrong")
		return nil
	}
}

func nothing(*Round) error { return nil }

func TestAConditionAppearsAfterItsDelayAndLingers(t *testing.T) {
	withBoard(t, func(t *testing.T, b *Board, set func(func(*Round) error)) {
		set(sees("a"))
		after(t, b, DefaultDelay)
		first := after(t, b, Interval, "unknown a")[0]
		if age := time.Since(first.Since).Round(time.Second); age != DefaultDelay {
			t.Errorf("the finding is %v old, want %v", age, DefaultDelay)
		}
		set(nothing)
		after(t, b, Linger-Interval, "unknown a")
		after(t, b, Interval)

		set(sees("a"))
		returned := time.Now()
		if again := after(t, b, DefaultDelay+Interval, "unknown a")[0]; again.Since.Before(returned) {
			t.Errorf("a finding that had cleared, and returned at %v, begins at %v", returned, again.Since)
		}
	})
}

func TestShortConditionsDoNotAddUp(t *testing.T) {
	withBoard(t, func(t *testing.T, b *Board, set func(func(*Round) error)) {
		for range 5 {
			set(sees("a"))
			after(t, b, DefaultDelay-Interval)
			set(nothing)
			after(t, b, Interval)
		}
	})
}

func TestANoteStaysUntilTheDelayOfItsSeverityHasPassed(t *testing.T) {
	withBoard(t, func(t *testing.T, b *Board, set func(func(*Round) error)) {
		set(func(r *Round) error {
			r.Note(delayed, "a", "expected")
			return nil
		})
		after(t, b, time.Minute, "note a")
		set(sees("a"))
		after(t, b, DefaultDelay, "note a")
		after(t, b, Interval, "unknown a")
	})
}

func TestOnlyWorkThatStandsStillIsAFinding(t *testing.T) {
	withBoard(t, func(t *testing.T, b *Board, set func(func(*Round) error)) {
		slow := func(r *Round) error {
			r.Due(delayed, "a", time.Now().Unix()/25, "waits")
			return nil
		}
		set(slow)
		after(t, b, time.Hour)
		set(func(r *Round) error {
			r.Due(delayed, "a", 7, "waits")
			return nil
		})
		after(t, b, DefaultDelay+Interval, "unknown a")
		set(slow)
		after(t, b, Linger)
	})
}

func TestSteps(t *testing.T) {
	withBoard(t, func(t *testing.T, b *Board, _ func(func(*Round) error)) {
		end := b.Begin(delayed, "a", "waits")
		for range 10 { // later steps of the same subject do not hide the first
			endLater := b.Begin(delayed, "a", "waits too")
			endShort := b.Begin(delayed, "b", "waits")
			time.Sleep(2 * Interval)
			endLater()
			endShort()
		}
		after(t, b, 0, "unknown a")
		end()
		after(t, b, Linger)
	})
}

func TestEventsStayForAnHourAndAreBounded(t *testing.T) {
	withBoard(t, func(t *testing.T, b *Board, _ func(func(*Round) error)) {
		b.Event(delayed, "a", "happened")
		after(t, b, 0, "unknown a")
		after(t, b, EventRetention-time.Second, "unknown a")
		after(t, b, 2*Interval)
		for i := range 2 * maxEventSubjects {
			b.Event(delayed, strconv.Itoa(i), "happened")
		}
		if n := len(b.All()); n != maxEventSubjects+1 {
			t.Errorf("the board has %d events", n)
		}
		list := b.List()
		if len(list) != MaxSubjects+1 || list[MaxSubjects].Count != maxEventSubjects+1-MaxSubjects {
			t.Errorf("the list has %d findings, the last is %+v", len(list), list[len(list)-1])
		}
	})
}

func TestASourceThatFailsOrHangsIsUnknownAndKeepsItsFindings(t *testing.T) {
	for text, broken := range map[string]func(release chan struct{}) error{
		"fails: no answer": func(chan struct{}) error { return errors.New("no answer") },
		"does not return": func(release chan struct{}) error {
			<-release
			return nil
		},
	} {
		withBoard(t, func(t *testing.T, b *Board, set func(func(*Round) error)) {
			set(sees("a"))
			after(t, b, time.Minute, "unknown a")
			release := make(chan struct{})
			set(func(*Round) error { return broken(release) })
			after(t, b, DefaultDelay, "unknown a")
			list := after(t, b, Interval, "unknown a", "unknown check/things")
			if !strings.HasSuffix(list[1].Text, text) {
				t.Errorf("the text is %q", list[1].Text)
			}
			if n := len(b.CheckNow(t.Context())); n != 2 {
				t.Errorf("a question gets %d findings", n)
			}
			set(nothing)
			close(release)
			after(t, b, Interval)
		})
	}
}

func TestAPauseOfTheProcessDoesNotCount(t *testing.T) {
	s := &source{conditions: map[key]*condition{}}
	now := time.Now()
	for range 2 {
		s.begin(now)
		var r Round
		r.Due(delayed, "a", 1, "waits")
		s.end(&r, nil, now)
		if list := s.appendFindings(nil, now); len(list) != 0 {
			t.Fatalf("after a pause the source lists %v", list)
		}
		now = now.Add(time.Hour)
	}
}

func TestQuestionsCallASourceAtMostOnceASecond(t *testing.T) {
	withBoard(t, func(t *testing.T, b *Board, set func(func(*Round) error)) {
		var cheap, costly atomic.Int32
		set(func(*Round) error {
			cheap.Add(1)
			return nil
		})
		b.Add(Source{Name: "costly things", Every: time.Minute, Check: func(context.Context, *Round) error {
			costly.Add(1)
			return nil
		}})
		for range 30 {
			time.Sleep(100 * time.Millisecond)
			b.CheckNow(t.Context())
		}
		if cheap.Load() != 3 || costly.Load() != 1 {
			t.Errorf("in 3 s the sources were called %d and %d times, want 3 and 1", cheap.Load(), costly.Load())
		}
	})
}
