package rest

import "net/http"

// Replay asks for the records of a dead-letter queue to be put back.
type Replay struct {
	Topic string          `json:"topic,omitempty"` // for all of them; "": where each came from
	Until map[int32]int64 `json:"until,omitempty"` // of the last answer; nil: to the end of the queue as it is now
	Force bool            `json:"force,omitempty"` // also the records that could replace a newer row
}

// Replayed says what was put back.
type Replayed struct {
	Topics map[string]int  `json:"topics"` // records by topic
	Until  map[int32]int64 `json:"until"`
	More   bool            `json:"more"` // ask again, with Until
}

func (s *server) replay(r *request) error {
	if _, _, err := s.get(r.PathValue("c")); err != nil {
		return err
	}
	if here, err := s.settle(r, s.w.Leader()); here == nil { // one worker runs all replays, so that it can keep them apart
		return err
	}
	var replayRequest Replay
	if len(r.body) > 0 {
		if err := r.decode(&replayRequest); err != nil {
			return err
		}
	}
	out, err := s.w.Replay(r.Context(), r.PathValue("c"), replayRequest)
	if err != nil {
		return err
	}
	return r.respond(http.StatusOK, out)
}
