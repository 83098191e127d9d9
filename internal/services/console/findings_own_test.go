package console

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// workerThatStarts answers nothing before a time.
type workerThatStarts struct{ ready time.Time }

func (w workerThatStarts) RoundTrip(r *http.Request) (*http.Response, error) {
	if time.Now().Before(w.ready) {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("{}"))}, nil
}

func TestTheFindingOfAWorkerGoesSoonAfterItAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		named := Service{Name: "w", URL: "http://worker.invalid", Client: &http.Client{Transport: workerThatStarts{time.Now().Add(time.Second)}}}
		worker, err := openService("the Connect worker", errWorker, named)
		if err != nil {
			t.Fatal(err)
		}
		c := &Console{cfg: Config{Connect: []Service{named}}, workers: map[string]*service{named.Name: worker}, refreshes: newBackground()}
		defer c.refreshes.close()
		for _, want := range []int{1, 0} {
			reports, err := c.workerReports(t.Context())
			if err != nil || len(reports[0].findings) != want {
				t.Fatalf("the reports are %+v, %v; want %d findings", reports, err, want)
			}
			time.Sleep(2 * healthFresh)
		}
	})
}
