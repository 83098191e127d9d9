package console

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

// connectorOffset is a partition and its offset. Both are JSON objects, passed as strings because a browser would round their large numbers.
type connectorOffset struct {
	Partition string `json:"partition"`
	Offset    string `json:"offset"`
}

// workerOffset is a connectorOffset as a worker has it.
type workerOffset struct {
	Partition json.RawMessage `json:"partition"`
	Offset    json.RawMessage `json:"offset"`
}

func connectorOffsets(r *call, w *service) (any, error) {
	name := r.PathValue("connector")
	if r.readOnly { // a source offset may contain a URL with credentials, or the key of a row
		return nil, r.require(manageConnector, name)
	}
	list, err := readOffsets(r, w)
	return map[string][]connectorOffset{"offsets": list}, err
}

// offsetsState is a connector in the preview of a change of its offsets.
type offsetsState struct {
	State   string            `json:"state"`
	Offsets []connectorOffset `json:"offsets"`
}

func (c *Console) offsetsBasis(r *call) (basis, error) {
	w, err := c.worker(r)
	if err != nil {
		return basis{}, err
	}
	name := r.PathValue("connector")
	var status connectors.Status
	if err := w.call(r.ctx, "GET", pathOf("connectors", name, "status"), nil, &status); err != nil {
		return basis{}, err
	}
	list, err := readOffsets(r, w)
	return basis{what: "The position of the connector " + name, shown: offsetsState{status.Connector.Shown(), list}, fixed: list}, err
}

func readOffsets(r *call, w *service) ([]connectorOffset, error) {
	var all struct{ Offsets []workerOffset }
	err := w.call(r.ctx, "GET", pathOf("connectors", r.PathValue("connector"), "offsets"), nil, &all)
	list := []connectorOffset{}
	for _, o := range all.Offsets {
		list = append(list, connectorOffset{string(o.Partition), string(o.Offset)})
	}
	slices.SortFunc(list, func(a, b connectorOffset) int { return strings.Compare(a.Partition, b.Partition) })
	return list, err
}

// resetConnector deletes all offsets of a stopped connector.
func resetConnector(r *call, w *service) (any, error) {
	return emptyResponse{}, w.call(r.ctx, "DELETE", pathOf("connectors", r.PathValue("connector"), "offsets"), nil, nil)
}

// moveConnector sets the offset of one partition of a stopped connector. The text null deletes it.
func (c *Console) moveConnector(r *call, w *service) (any, error) {
	var request struct {
		Of     string `json:"of"` // the partition, under another name because the audit log would record a field named partition
		Offset string `json:"offset"`
	}
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	change := workerOffset{[]byte(request.Of), []byte(request.Offset)}
	if !json.Valid(change.Partition) || !json.Valid(change.Offset) {
		return nil, errInvalid.with("The partition and the offset must be JSON.")
	}
	if err := c.checkSinkOffset(r, w, change); err != nil {
		return nil, err
	}
	body := map[string][]workerOffset{"offsets": {change}}
	return emptyResponse{}, w.call(r.ctx, "PATCH", pathOf("connectors", r.PathValue("connector"), "offsets"), body, nil)
}

// checkSinkOffset refuses an offset that its partition has not reached. Apache Kafka's worker would store it, and the sink would then
// start again at auto.offset.reset. What cannot be checked here is left to the worker.
func (c *Console) checkSinkOffset(r *call, w *service, change workerOffset) error {
	var given struct {
		Topic     string      `json:"kafka_topic"`
		Partition json.Number `json:"kafka_partition"`
		Offset    json.Number `json:"kafka_offset"`
	}
	err := cmp.Or(json.Unmarshal(change.Partition, &given), json.Unmarshal(change.Offset, &given))
	partition, errPartition := strconv.ParseInt(given.Partition.String(), 10, 32)
	offset, errOffset := given.Offset.Int64()
	if cmp.Or(err, errPartition, errOffset) != nil || !r.may(viewTopic, given.Topic) {
		return nil
	}
	var info connectorInfo
	err = w.call(r.ctx, "GET", pathOf("connectors", r.PathValue("connector")), nil, &info)
	if err != nil || info.Type != "sink" || info.Config["consumer.override.bootstrap.servers"] != "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.ctx, partTimeout)
	defer cancel()
	tp := kafka.TopicPartition{Topic: given.Topic, Partition: int32(partition)}
	ends, _ := offsets.Leaders{Client: c.client}.List(ctx, []kafka.TopicPartition{tp}, kafka.TimestampLatest)
	if end, known := ends[tp]; known && offset > end {
		return errInvalid.with("The %v.", groups.BeyondEnd{TopicPartition: tp, Offset: offset, End: end})
	}
	return nil
}
