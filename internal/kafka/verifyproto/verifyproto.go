// Package verifyproto holds what brokers and commands exchange to compare replicas, to re-replicate one, and to purge them.
//
// The messages are JSON in private tags. A broker of an earlier release, or Apache Kafka, answers without the tag.
//
//	DescribeLogDirs      command ── Compare ──▸ leader ── State, Digest, Key, Mark ──▸ each in-sync replica
//	DescribeLogDirs      command ── Purge ────▸ each broker
//	AlterReplicaLogDirs  command ── Recopy ───▸ the broker of the replica
package verifyproto

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
)

const (
	// Tag is the number of the field in both requests and both responses.
	Tag = 20100
	// PollWait is how long a broker waits for the end of a job before it answers Running. The broker ends a job that no request has asked
	// about for the time Lease.
	PollWait = time.Second
	Lease    = 15 * time.Second

	maxRequestBytes  = 4 << 10
	maxResponseBytes = 1 << 20
)

// ErrUnsupported means that a response lacks the tag.
var ErrUnsupported = errors.New("it runs an earlier release, or Apache Kafka")

// Request starts a job about one partition, or polls for its response. Exactly one of the pointer fields is set.
type Request struct {
	Job       uint64        `json:"job"`
	Topic     kafka.TopicID `json:"topic"`
	Partition int32         `json:"partition"`
	// Epoch is the leader epoch of the asking leader. A replica in another epoch refuses State, Digest, Key and Mark.
	Epoch int32 `json:"epoch"`

	Compare *CompareRequest `json:"compare,omitempty"`
	State   *StateRequest   `json:"state,omitempty"`
	Digest  *DigestRequest  `json:"digest,omitempty"`
	Key     *KeyRequest     `json:"key,omitempty"`
	Mark    *MarkRequest    `json:"mark,omitempty"`
	Recopy  *RecopyRequest  `json:"recopy,omitempty"`
	Purge   *PurgeRequest   `json:"purge,omitempty"`
}

// Response has an error, or says that the job runs, or has the pointer that belongs to the Request.
type Response struct {
	Code    kafka.ErrorCode `json:"code,omitempty"`
	Error   string          `json:"error,omitempty"`
	Running bool            `json:"running,omitempty"`
	// Read is how many bytes the job has read on this broker.
	Read int64 `json:"read,omitempty"`

	Result *Result `json:"result,omitempty"`
	State  *State  `json:"state,omitempty"`
	Digest *Digest `json:"digest,omitempty"`
	Key    []byte  `json:"key,omitempty"`
	Copy   *Copy   `json:"copy,omitempty"`
	Purged *Purged `json:"purged,omitempty"`
}

// Refusal is the error in a Response.
type Refusal struct {
	Code kafka.ErrorCode
	Text string
}

func (r *Refusal) Error() string { return r.Text }
func (r *Refusal) Unwrap() error { return r.Code }

// Refuse returns a Refusal.
func Refuse(code kafka.ErrorCode, format string, args ...any) error {
	return &Refusal{code, fmt.Sprintf(format, args...)}
}

// Failed returns the response for an error.
func Failed(err error) Response { return Response{Code: kafka.CodeOf(err), Error: err.Error()} }

// Err returns the error of the response, or nil.
func (a *Response) Err() error {
	if a.Code == kafka.None {
		return nil
	}
	return &Refusal{a.Code, a.Error}
}

// Bytes returns the value of the request's tag.
func (a *Request) Bytes() []byte {
	b, _ := json.Marshal(a) // no field can fail
	return b
}

// Bytes returns the value of the response's tag.
func (a *Response) Bytes() []byte {
	b, _ := json.Marshal(a) // no field can fail
	return b
}

// ParseRequest reads and checks the value of a request's tag.
func ParseRequest(b []byte) (a Request, err error) {
	if len(b) > maxRequestBytes {
		return a, Refuse(kafka.InvalidRequest, "the request has %d bytes; at most %d are allowed", len(b), maxRequestBytes)
	}
	if err := json.Unmarshal(b, &a); err != nil {
		return a, Refuse(kafka.InvalidRequest, "the request is malformed: %v", err)
	}
	parts := 0
	for _, has := range []bool{a.Compare != nil, a.State != nil, a.Digest != nil, a.Key != nil, a.Mark != nil, a.Recopy != nil, a.Purge != nil} {
		if has {
			parts++
		}
	}
	switch {
	case parts != 1 || a.Topic.IsZero():
		return a, Refuse(kafka.InvalidRequest, "the request must name a topic and one operation of this release")
	case a.Digest != nil && !a.Digest.valid():
		return a, Refuse(kafka.InvalidRequest, "the request has a range or a kind of digest that does not exist")
	}
	return a, nil
}

// ParseResponse reads the value of a response's tag. It returns the error that the response has.
func ParseResponse(b []byte) (a Response, err error) {
	switch {
	case len(b) == 0:
		return a, ErrUnsupported
	case len(b) > maxResponseBytes:
		return a, fmt.Errorf("the answer has %d bytes", len(b))
	}
	if err := json.Unmarshal(b, &a); err != nil {
		return a, fmt.Errorf("the answer is malformed: %w", err)
	}
	return a, a.Err()
}

// Await runs a job on a broker. send carries the value of the tag there, and returns that of the response. progress may be nil.
func Await(ctx context.Context, request Request, send func(context.Context, []byte) ([]byte, error), progress func(read int64)) (Response, error) {
	request.Job = rand.Uint64()
	encoded := request.Bytes()
	for ctx.Err() == nil {
		received, err := send(ctx, encoded)
		if err != nil {
			return Response{}, err
		}
		response, err := ParseResponse(received)
		if err != nil || !response.Running {
			return response, err
		}
		if progress != nil {
			progress(response.Read)
		}
	}
	return Response{}, ctx.Err()
}
