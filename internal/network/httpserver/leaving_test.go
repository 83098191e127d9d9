package httpserver

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

func TestAClientThatLeavesGetsNoMoreGuesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		checked := 0
		l := &Login{Check: func(*http.Request, string, string) bool { checked++; return false }}
		left, leave := context.WithCancel(t.Context())
		leave()
		r := httptest.NewRequestWithContext(left, "GET", "/", nil)
		r.SetBasicAuth("ann", "wrong")
		for round := 1; round <= 2; round++ {
			for range 100 {
				l.Guard(Config{}, nil).ServeHTTP(httptest.NewRecorder(), r)
			}
			if checked != round*maxWaiting {
				t.Fatalf("%d passwords were checked in %d rounds", checked, round)
			}
			time.Sleep(2 * lastPause)
		}
	})
}

func TestASlowCheckGivesNoMoreGuesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &Login{Check: func(*http.Request, string, string) bool { time.Sleep(time.Second); return false }}
		const guesses = 30
		codes := make(chan int, guesses)
		for range guesses {
			time.Sleep(time.Microsecond)
			go func() {
				w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
				r.SetBasicAuth("ann", "wrong")
				l.Guard(Config{}, nil).ServeHTTP(w, r)
				codes <- w.Code
			}()
		}
		count := map[int]int{}
		for range guesses {
			count[<-codes]++
		}
		if count[http.StatusUnauthorized] != maxWaiting {
			t.Errorf("the answers: %v", count)
		}
	})
}
