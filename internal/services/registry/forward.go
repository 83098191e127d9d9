package registry

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/services/registry/state"
)

// The headers between instances.
const (
	forwardHeader = "X-Forward" // as Confluent's instances mark what they forward
	offsetHeader  = "X-Registry-Offset"
)

// mustLead returns errElsewhere when another instance leads. It waits for the first election.
func (r *Registry) mustLead(c *call) error {
	c.changes = true
	select {
	case <-r.elected:
	case <-c.ctx.Done():
		return errNoLeader.with("Leader not known.")
	}
	l := r.leader.Load()
	switch {
	case l.self:
		return nil
	case l.url == "" || c.Header.Get(forwardHeader) != "": // a request is forwarded only once
		return errNoLeader.with("Leader not known.")
	}
	return errElsewhere
}

// asLeader calls decide and writes its records if this instance is the leader. Otherwise it returns the error of mustLead.
func (r *Registry) asLeader(c *call, decide func(*state.Snapshot) ([]state.Record, error)) error {
	if err := r.mustLead(c); err != nil {
		return err
	}
	return r.change(c.ctx, decide)
}

// forward sends a request to the leader, and relays the response. If it returns an error, nothing has been sent to the client yet.
func (r *Registry) forward(w http.ResponseWriter, c *call) error {
	request, err := http.NewRequestWithContext(c.ctx, c.Method, r.leader.Load().url+c.URL.RequestURI(), bytes.NewReader(c.body))
	if err != nil {
		return errForwarding.with("the leader's URL: %v", err)
	}
	for _, key := range []string{"Content-Type", "Accept", "Authorization"} {
		if value := c.Header.Get(key); value != "" {
			request.Header.Set(key, value)
		}
	}
	request.Header.Set(forwardHeader, "true")
	if err := tenancy.Forward(request); err != nil {
		return errForwarding.with("Error while forwarding the request to the leader: %v", err)
	}
	response, err := r.forwards.Do(request)
	if err != nil {
		if errors.Is(err, context.DeadlineExceeded) {
			return errTimeout.with("the leader did not answer in time")
		}
		return errForwarding.with("Error while forwarding the request to the leader: %v", err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return errForwarding.with("the leader's answer broke off: %v", err)
	}
	// Wait until this instance has applied the write, because the client may read it from here next.
	if offset, err := strconv.ParseInt(response.Header.Get(offsetHeader), 10, 64); err == nil {
		r.log.wait(c.ctx, offset)
	}
	if kind := response.Header.Get("Content-Type"); kind != "" {
		w.Header().Set("Content-Type", kind)
	}
	w.WriteHeader(response.StatusCode)
	w.Write(body)
	return nil
}
