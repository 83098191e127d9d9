package groups

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/system/amount"
)

// Explanation is what happened last in a group. A Millrace coordinator keeps it and serves it over HTTP.
type Explanation struct {
	Group, Type, State string
	Since              time.Time // when the coordinator loaded the group
	Events             []Event   // the oldest first
	JSON               []byte    `json:"-"` // the whole answer, which has more fields
}

// Event is one thing that happened in a group.
type Event struct {
	At     time.Time
	Event  string // its kind, such as member-left
	Text   string // the event as a sentence
	Reason string // in the words of the member
	Member struct{ ClientID string }
}

// Nodes are the HTTP ports of Millrace nodes.
type Nodes struct {
	URLs           []string
	Client         *http.Client
	User, Password string // empty without authentication, or if Client adds the credentials
}

// The errors that another address could fix.
var (
	ErrNotCoordinator = errors.New("the node is not the group's coordinator")
	ErrNoNode         = errors.New("does not answer")
)

// notCoordinator is ErrNotCoordinator in the words of the node.
type notCoordinator string

func (e notCoordinator) Error() string { return string(e) }
func (notCoordinator) Unwrap() error   { return ErrNotCoordinator }

// Explain asks each node until it finds the coordinator of a group.
func (n Nodes) Explain(ctx context.Context, group string) (*Explanation, error) {
	var elsewhere, away error
	for _, address := range n.URLs {
		body, err := n.get(ctx, address, "/groups/"+url.PathEscape(group)+"/explain")
		switch {
		case errors.Is(err, ErrNoNode):
			away = err
		case errors.Is(err, ErrNotCoordinator):
			elsewhere = err
		case err != nil:
			return nil, err
		default:
			e := &Explanation{JSON: body}
			if err := json.Unmarshal(body, e); err != nil {
				return nil, fmt.Errorf("the HTTP port does not answer as a node does: %w", err)
			}
			return e, nil
		}
	}
	return nil, cmp.Or(elsewhere, away, ErrNotCoordinator)
}

// get gets a path of a node's HTTP port. It returns the node's own error message.
func (n Nodes) get(ctx context.Context, address, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address+path, nil)
	if err != nil {
		return nil, err
	}
	if n.User != "" {
		request.SetBasicAuth(n.User, n.Password)
	}
	response, err := n.Client.Do(request)
	if err != nil {
		if failed, ok := errors.AsType[*url.Error](err); ok {
			err = failed.Err
		}
		return nil, fmt.Errorf("the HTTP port at %s %w: %w", address, ErrNoNode, err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, 16<<20))
	if err != nil {
		return nil, fmt.Errorf("reading from %s: %w", address, err)
	}
	if response.StatusCode == http.StatusOK {
		return body, nil
	}
	var refusal struct{ Error, Code string }
	if json.Unmarshal(body, &refusal) != nil || refusal.Error == "" {
		return nil, fmt.Errorf("%s answered %s to %s; is it the HTTP port of a Millrace node?", address, response.Status, path)
	}
	if refusal.Code == "NOT_COORDINATOR" {
		return nil, notCoordinator(refusal.Error)
	}
	return nil, errors.New(refusal.Error)
}

// LatePolls has a sentence for each client whose members lost their partitions in the last hour because they polled too late.
func (e *Explanation) LatePolls(now time.Time) (sentences []string) {
	times := make(map[string]int64)
	for _, event := range e.Events {
		left := (event.Event == "member-left" || event.Event == "static-member-left") && strings.Contains(strings.ToLower(event.Reason), "poll")
		if late := left || event.Event == "join-timed-out" || event.Event == "revoke-timed-out"; late && now.Sub(event.At) < time.Hour {
			times[event.Member.ClientID]++
		}
	}
	for _, client := range slices.Sorted(maps.Keys(times)) {
		sentences = append(sentences, fmt.Sprintf("The client %s polled too late %s in the last hour, and lost its partitions. "+
			"It needs fewer records in a poll (max.poll.records), or more time (max.poll.interval.ms).", client, amount.Of(times[client], "time")))
	}
	return sentences
}
