package console

import (
	"encoding/json"
	"slices"
	"strings"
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
	var status connectorStatus
	if err := w.call(r.ctx, "GET", pathOf("connectors", name, "status"), nil, &status); err != nil {
		return basis{}, err
	}
	list, err := readOffsets(r, w)
	return basis{what: "The position of the connector " + name, shown: offsetsState{strings.ToLower(status.Connector.State), list}, fixed: list}, err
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
func moveConnector(r *call, w *service) (any, error) {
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
	body := map[string][]workerOffset{"offsets": {change}}
	return emptyResponse{}, w.call(r.ctx, "PATCH", pathOf("connectors", r.PathValue("connector"), "offsets"), body, nil)
}

// queueBasis has the name of a sink's dead-letter topic, which is "" if it has none.
func (c *Console) queueBasis(r *call) (basis, error) {
	w, err := c.worker(r)
	if err != nil {
		return basis{}, err
	}
	name := r.PathValue("connector")
	config, err := storedConfig(r, w, name)
	queue := strings.TrimSpace(config["errors.deadletterqueue.topic.name"])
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
	name := r.PathValue("connector")
	var response json.RawMessage
	err := w.call(r.ctx, "POST", pathOf("connectors", name, "replay"), request, &response)
	if missing(err) && w.call(r.ctx, "GET", pathOf("connectors", name), nil, nil) == nil {
		return nil, errInvalid.with("This worker cannot replay dead-letter records: it is an Apache Kafka worker or an older Millrace worker.")
	}
	return response, err
}
