package registry

import (
	"context"
	"errors"
	"slices"
)

// confirmMissing wraps a read so that a follower catches up with the topic before it reports a missing schema. A consumer may ask for
// an id that the leader has only just assigned, and clients treat a 404 as final: a sink may skip the record.
func (r *Registry) confirmMissing(read operation) operation {
	return func(c *call) (any, error) {
		response, err := read(c)
		if !isMissing(err) || r.leader.Load().self {
			return response, err
		}
		ctx, cancel := context.WithTimeout(c.ctx, r.cfg.Timeout)
		defer cancel()
		if err := r.log.catchUp(ctx); err != nil {
			return nil, errStore.with("this instance does not have the schema, and cannot read the latest changes: %v", err)
		}
		c.s = r.now()
		return read(c)
	}
}

func isMissing(err error) bool {
	e, is := errors.AsType[*apiError](err)
	return is && slices.Contains([]errorCode{errSubjectNotFound, errVersionNotFound, errSchemaNotFound}, errorCode(e.Code))
}
