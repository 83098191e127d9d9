package view

import (
	"encoding/json"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// Rebuild is a user's request to a stored view. It is stored as a source offset, and the view carries it out once, at its next start.
// The zero request computes the state again from the whole input, and is refused if some of that has expired.
type Rebuild struct {
	Since   time.Time // the rows of the windows before it stay as they are, and the others are computed again
	Discard bool      // the view begins again with the input that is left
	Forget  []string  // nothing is computed again, but each entry of the state with one of these values in its key is removed

	id int64 // the time of the request in milliseconds; 0 if there is none
}

var rebuildPartition = connect.Fields{"view": "rebuild"}

// Offsets returns the body of the request PATCH /connectors/NAME/offsets. Refresh.Rebuilt is the time of that request once it is done.
func (r Rebuild) Offsets(at time.Time) json.RawMessage {
	f := connect.Fields{"requested_ms": at.UnixMilli(), "discard": r.Discard}
	if !r.Since.IsZero() {
		f["since"] = r.Since.UTC().Format(time.RFC3339Nano)
	}
	if len(r.Forget) > 0 {
		text, _ := json.Marshal(r.Forget) // strings cannot fail
		f["forget"] = string(text)
	}
	return json.RawMessage(`{"offsets":[{"partition":` + string(rebuildPartition.JSON()) + `,"offset":` + string(f.JSON()) + `}]}`)
}

func rebuildOf(f connect.Fields) (r Rebuild, err error) {
	r.id, r.Discard = f.Int("requested_ms"), f["discard"] == true
	if text := f.Text("since"); text != "" {
		r.Since, err = time.Parse(time.RFC3339Nano, text)
	}
	if text := f.Text("forget"); text != "" && err == nil {
		err = json.Unmarshal([]byte(text), &r.Forget)
	}
	return r, err
}
