package s3

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/network/s3client"
)

var conditionalWrites = connect.Optional("enable.conditional.writes", true,
	"Whether the task fails if the store refuses conditional writes. With false it continues without them, and a task that has lost its "+
		"partition can overwrite a longer file.", connect.NullDefault(), connect.Lenient(), connect.RefuseIf(keepsFiles))

// keepsFiles validates enable.conditional.writes. It returns an error for the combination of settings with which Confluent's sink never replaces a
// file, because this sink cannot promise that: after a crash it replaces the files whose offsets were not committed.
func keepsFiles(c connect.Config) error {
	text, _ := c.Lookup("enable.conditional.writes")
	if strings.EqualFold(strings.TrimSpace(text), "true") && schedule.Get(c) > 0 && !storeKeys.Get(c) && !storeHeaders.Get(c) {
		return errors.New("after a crash the sink replaces the files whose offsets were not committed; remove the key")
	}
	return nil
}

// condition is the precondition of a write: the ETag that the existing object must have (If-Match), or one of these constants.
type condition string

const (
	unconditional condition = ""
	noObject      condition = "*"
)

// These errors are retriable, like every error that is not an error response from the object store.
var (
	errObjectChanged = errors.New("the store has another object with this name")
	errNoConditions  = errors.New("the store has refused a conditional write")
)

// publish sends the request that makes a file visible, after confirm has said that the task still owns the partition.
//
// The request is conditional on the object with which the file was compared. That prevents this race: 1. a task is confirmed, and its process
// pauses or its request is delayed, 2. the next owner stores a longer file and commits, 3. the first request replaces that file.
func (s *store) publish(f *file, options minio.PutObjectOptions, confirm func() error, send func(minio.PutObjectOptions) error) error {
	if err := confirm(); err != nil {
		return err
	}
	if f.expected != unconditional && f.expected == f.refused[f.name] { // the store has refused a condition that holds
		refusal := minio.ErrorResponse{StatusCode: http.StatusPreconditionFailed, Message: "the condition holds, but was refused"}
		if err := s.dropConditions(f, refusal); err != nil {
			return err
		}
	}
	switch {
	case f.expected == unconditional, s.lacksConditions:
		return send(options)
	case f.expected == noObject:
		options.SetMatchETagExcept("*")
	default:
		options.SetMatchETag(string(f.expected))
	}
	err := send(options)
	switch refusal := minio.ToErrorResponse(err); {
	case refusal.StatusCode == http.StatusPreconditionFailed, refusal.Code == "NoSuchKey":
		f.refused[f.name], f.naming = f.expected, unchecked
		return errObjectChanged
	case refusal.StatusCode == http.StatusNotImplemented, refusal.StatusCode == http.StatusBadRequest && !s3client.Temporary(err):
		return cmp.Or(s.dropConditions(f, err), errNoConditions) // an error with another cause comes again, and fails the task
	}
	return err
}

// dropConditions handles an object store that has permanently rejected a conditional write. It fails the task unless the user accepts
// unconditional writes.
func (s *store) dropConditions(f *file, cause error) error {
	if s.needsConditions {
		return fmt.Errorf("%w. If the store lacks conditional writes, a task that has lost its partition can overwrite a file that has "+
			"more records. Use a store that has them, or accept that with enable.conditional.writes=false", cause)
	}
	// Verdict: setting enable.conditional.writes: The default fails the task.
	s.warn("the object store rejected a conditional write, so the sink continues with unconditional writes. After a rebalance, a late "+
		"upload by the previous task can then overwrite an object that has more records",
		"file", f.name, "err", cause)
	s.lacksConditions = true
	return nil
}
