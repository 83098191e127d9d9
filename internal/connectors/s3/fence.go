package s3

import (
	"errors"
	"net/http"

	"github.com/minio/minio-go/v7"

	"github.com/millrace-io/millrace/internal/s3client"
)

// condition is what a write expects under the name of its file: the ETag of an object, or one of these constants.
type condition string

const (
	unconditional condition = ""
	noObject      condition = "*"
)

// These errors are temporary, as is every error that is no response of the store.
var (
	errObjectChanged = errors.New("the store has another object with this name")
	errNoConditions  = errors.New("the store has refused a conditional write")
)

// publish sends the request that makes a file visible, after confirm has said that the task still owns the partition.
//
// The request is conditional on the object with which the file was compared. Without that: 1. a task is confirmed, and its process
// pauses or its request is delayed, 2. the next owner stores a longer file and commits, 3. the first request replaces that file.
func (s *store) publish(f *file, options minio.PutObjectOptions, confirm func() error, send func(minio.PutObjectOptions) error) error {
	if err := confirm(); err != nil {
		return err
	}
	if f.expected != unconditional && f.expected == f.refused[f.name] { // the store has refused a condition that holds
		s.dropConditions(f, errNoConditions)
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
		s.dropConditions(f, err) // an error with another cause comes again, and fails the task
		return errNoConditions
	}
	return err
}

func (s *store) dropConditions(f *file, cause error) {
	s.warn("the object store rejected a conditional write, so the sink continues with unconditional writes. After a rebalance, a late "+
		"upload by the previous task can then overwrite an object that has more records",
		"file", f.name, "err", cause)
	s.lacksConditions = true
}
