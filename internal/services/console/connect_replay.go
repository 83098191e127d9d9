package console

import (
	"encoding/json"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/admin/connectors"
)

// queueView is the dead-letter queue of a sink. Its counts are offsets, and include the records of other sinks that share the topic.
type queueView struct {
	Topic   string `json:"topic"` // "" if it has none
	Records int64  `json:"records"`
	Pending *int64 `json:"pending"` // those that no replay has read; null if the offsets of the replays are unknown
}

func (c *Console) showQueue(r *call, w *service) (any, error) {
	name := r.PathValue("connector")
	config, err := storedConfig(r, w, name)
	if err != nil {
		return nil, err
	}
	v := queueView{Topic: connectors.DeadLetterTopic(config)}
	if v.Topic == "" {
		return v, nil
	}
	if err := r.require(viewTopic, v.Topic); err != nil {
		return nil, err
	}
	var unknown error // the user may lack the permission for the group, and still gets the number of records
	partitions, err := connectors.ReadQueue(r.ctx, c.admin, v.Topic, func() (committed kadm.OffsetResponses, _ error) {
		committed, unknown = c.groupAdmin().FetchOffsets(r.ctx, connectors.ReplayGroup(name))
		return committed, nil
	})
	var pending int64
	for _, p := range partitions {
		v.Records += p.End - p.Start
		pending += p.End - p.Next
	}
	if unknown == nil || errors.Is(unknown, kerr.GroupIDNotFound) {
		v.Pending = &pending
	}
	return v, err
}

// queueBasis has the name of a sink's dead-letter topic, which is "" if it has none.
func (c *Console) queueBasis(r *call) (basis, error) {
	w, err := c.worker(r)
	if err != nil {
		return basis{}, err
	}
	name := r.PathValue("connector")
	config, err := storedConfig(r, w, name)
	queue := connectors.DeadLetterTopic(config)
	return basis{what: "The dead-letter queue of the connector " + name, shown: queue, fixed: queue}, err
}

// replayConnector puts a part of a sink's dead letters back. While the answer has more, the next request passes on its until.
func replayConnector(r *call, w *service) (any, error) {
	var request struct {
		Topic string          `json:"topic,omitempty"`
		Until map[int32]int64 `json:"until,omitempty"`
	}
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	request.Topic = strings.TrimSpace(request.Topic) // no topic has a space in its name
	name := r.PathValue("connector")
	var response json.RawMessage
	err := w.call(r.ctx, "POST", pathOf("connectors", name, "replay"), request, &response)
	if missing(err) && w.call(r.ctx, "GET", pathOf("connectors", name), nil, nil) == nil {
		return nil, errInvalid.with("This worker cannot replay dead-letter records: it is an Apache Kafka worker or an older Millrace worker.")
	}
	return response, err
}
