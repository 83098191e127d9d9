package api

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// A client may give up a request that waits for the controller, together with those that it has sent behind it, and create a topic again
// through another broker. If the network does not deliver its close, a queued DeleteTopics would then delete the new topic. A client
// that still waits loses its queued requests when the connection is closed, so a slow controller alone is no reason for that.

// createdByOthers reports whether a topic was created between two images, other than by the request that got a response.
func createdByOthers(before, after *metadata.Image, response wire.Message) bool {
	var own []wire.CreateTopicsResponseTopics
	if r, ok := response.(*wire.CreateTopicsResponse); ok {
		own = r.Topics
	}
	for t := range after.Topics() {
		isOwn := func(o wire.CreateTopicsResponseTopics) bool { return o.Name == t.Name && o.ErrorCode == kafka.None }
		if before.TopicByID(t.ID) == nil && !slices.ContainsFunc(own, isOwn) {
			return true
		}
	}
	return false
}
