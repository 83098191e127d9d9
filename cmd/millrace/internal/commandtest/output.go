package commandtest

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Output collects what a command prints.
type Output struct {
	mu     sync.Mutex
	buffer bytes.Buffer
	wrote  chan struct{}
}

func NewOutput() *Output { return &Output{wrote: make(chan struct{}, 1)} }

// Get returns the body of a page.
func Get(t *testing.T, url string) string {
	t.Helper()
	request, err := http.NewRequest("GET", url, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	select {
	case o.wrote <- struct{}{}:
	default:
	}
	return o.buffer.Write(p)
}

func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.buffer.String()
}

// Await returns when the output holds the text.
func (o *Output) Await(t *testing.T, text string, ended <-chan error) {
	t.Helper()
	for deadline := time.After(time.Minute); !strings.Contains(o.String(), text); {
		select {
		case <-o.wrote:
		case err := <-ended:
			t.Fatalf("the command ended (%v) and printed %q", err, o)
		case <-deadline:
			testrun.TimedOut(t, "printed %q", o)
		}
	}
}
