package s3

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/minio/minio-go/v7"

	"github.com/millrace-io/millrace/internal/network/s3client"
)

// A file replaces an existing object only if it begins with all records of that object. It gets the first of these names under which no records
// are lost:
//
//	orders+3+0000000009.json
//	orders~TOPICID+3+0000000009.json    if the object with the first name is not known to be of the same topic
//	orders~CHECKSUM+3+0000000009.json   an object with this name has the same records

// naming is the progress of choosing a file's name.
type naming int

const (
	unchecked naming = iota
	postponed        // an object has the name, so the file stays in the spool until it is complete and can be compared
	chosen
)

// object is what the bucket has under the name of a file.
type object struct {
	etag             condition
	topicID, records string // from its metadata
	unreadable       bool   // only its existence is known
}

// chooseName chooses the name of a file together with those of its siblings (key and header files) whose upload has not begun, so that the names
// match.
func (s *store) chooseName(ctx context.Context, f *file) error {
	if f.naming == chosen || f.naming == postponed && !f.closed {
		return nil
	}
	files := slices.DeleteFunc(slices.Clone(f.siblings), func(one *file) bool { return one.upload.id != "" || one.stored })
	kept, err := s.objectToKeep(ctx, files)
	if err != nil {
		return err
	}
	result := chosen
	switch {
	case kept == nil:
	case !f.closed && !f.isOfOtherTopic(kept):
		result = postponed
	case f.spare != "" && kept.topicID != f.topicID:
		// Verdict: harmless: The S3 sink overwrites nothing, and may write records twice.
		s.warn("the bucket already has objects for these offsets, possibly from a deleted topic with the same name. The sink does not "+
			"overwrite them: it adds the topic id to the names of the new objects", "file", f.spare)
		for _, one := range files {
			one.name, one.spare = one.spare, ""
		}
		return s.chooseName(ctx, f)
	default:
		for _, one := range files {
			one.name, one.expected = one.nameByChecksum(), unconditional
		}
		// Verdict: harmless: The S3 sink overwrites nothing, and may write records twice.
		s.warn("the bucket already has a different object for these offsets, written before a restart or an offset reset. The sink "+
			"keeps that object, and writes the new one under another name, so readers may see duplicate records", "file", f.name)
	}
	for _, one := range files {
		one.naming = result
	}
	return nil
}

// isOfOtherTopic reports whether the metadata of an object alone shows that the file needs its spare name.
func (f *file) isOfOtherTopic(o *object) bool {
	return f.spare != "" && o.topicID != "" && o.topicID != f.topicID
}

func (f *file) nameByChecksum() string {
	all := []byte(f.topicID)
	for _, one := range f.siblings {
		all = fmt.Appendf(all, " %s", one.records())
	}
	sum := sha256.Sum256(all)
	return fmt.Sprintf("%s~%x%s", f.stem, sum[:8], f.suffix)
}

// objectToKeep returns the first object that its file must not replace. If there is none, each file has the condition for its write.
func (s *store) objectToKeep(ctx context.Context, files []*file) (*object, error) {
	for _, f := range files {
		o, err := s.lookUp(ctx, f)
		if err != nil {
			return nil, err
		}
		if o == nil {
			f.expected = noObject
			continue
		}
		if !f.closed || o.unreadable || f.isOfOtherTopic(o) {
			return o, nil
		}
		if repeats, err := s.repeats(ctx, f, o); !repeats || err != nil {
			return o, err
		}
		f.expected = o.etag
	}
	return nil, nil
}

// lookUp returns the object that has the name of a file, or nil.
func (s *store) lookUp(ctx context.Context, f *file) (*object, error) {
	info, err := s.stat(ctx, f.name)
	switch status := minio.ToErrorResponse(err).StatusCode; {
	case err == nil:
		return &object{etag: condition(info.ETag), topicID: info.Metadata.Get(topicIDHeader), records: info.Metadata.Get(recordsHeader)}, nil
	case status == http.StatusNotFound:
		return nil, nil
	case lookUpMayPass(err):
		return nil, err
	case status == http.StatusBadRequest, f.refused[f.name] != unconditional:
		return &object{unreadable: true}, nil
	}
	// Verdict: harmless: The S3 sink overwrites nothing, and may write records twice.
	s.warn("the sink cannot look at existing files in the bucket, so records that it consumes again after a restart may be written "+
		"twice; it needs s3:GetObject and s3:ListBucket", "file", f.name, "err", err)
	return nil, nil // the conditional write finds out
}

// stat sends a HEAD request. Its response has no code, so after the status 400 a GET finds the cause: an expired token, or an object
// with another kind of encryption.
func (s *store) stat(ctx context.Context, name string) (minio.ObjectInfo, error) {
	options := minio.StatObjectOptions{ServerSideEncryption: s.options.ServerSideEncryption}
	info, err := s.client.StatObject(ctx, s.bucket, name, options)
	if minio.ToErrorResponse(err).StatusCode == http.StatusBadRequest {
		var content io.Closer
		if content, info, _, err = s.client.Core.GetObject(ctx, s.bucket, name, options); err == nil {
			content.Close()
		}
	}
	return info, s.client.Checked(err)
}

// lookUpMayPass reports whether a failed HEAD request is worth repeating.
func lookUpMayPass(err error) bool {
	refusal, hasResponse := errors.AsType[minio.ErrorResponse](err) // with the status 0 if the library cannot read the answer
	return !hasResponse || refusal.StatusCode != 0 && s3client.Temporary(err)
}
