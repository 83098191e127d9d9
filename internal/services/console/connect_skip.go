package console

import (
	"github.com/millrace-io/millrace/internal/admin/connectors"
)

// badRecords returns the positions of the records on which a sink has failed. It leaves out their content: the page reads that from the
// topic, where the user's permissions and the masks apply.
func badRecords(r *call, w *service) (any, error) {
	var bad struct {
		Records []connectors.Position `json:"records"`
	}
	err := w.call(r.ctx, "GET", pathOf("connectors", r.PathValue("connector"), "skip"), nil, &bad)
	return bad, err
}

// skipRecord restarts the failed tasks of a sink without one record.
func skipRecord(r *call, w *service) (any, error) {
	at := connectors.Position{Partition: -1, Offset: -1}
	if err := r.decode(&at); err != nil {
		return nil, err
	}
	return emptyResponse{}, w.call(r.ctx, "POST", pathOf("connectors", r.PathValue("connector"), "skip"), at, nil)
}
