package api

import (
	"errors"

	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/schemacheck"
)

// checkSchemas applies a topic's contract and schema validation to an entry, and counts its invalid records.
func (c *produceCall) checkSchemas(validation *schemacheck.Topic, e *replica.AppendEntry, image *metadata.Image) {
	verdict := validation.Check(e.Records, c.r.Received)
	switch {
	case verdict.Err != nil:
		if e.Err = c.afterSent(e, image, verdict.Err); !errors.Is(e.Err, verdict.Err) {
			return
		}
		e.RecordErrors = verdict.Records
		c.t.o.Replicas.CountRefusedProduce(e.Topic)
	case verdict.Empty():
		return
	default:
		if p := image.Topic(e.Topic).Partition(e.Partition); p == nil || p.Leader != c.t.o.NodeID { // the client sends the batch again
			return
		}
	}
	validation.Count(c.r.Conn.Principal, verdict)
}
