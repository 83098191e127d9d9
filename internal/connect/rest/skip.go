package rest

import (
	"net/http"

	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/connect/herder"
)

func (s *server) badRecords(r *request) error {
	if _, _, err := s.get(r.connector); err != nil {
		return err
	}
	out, err := s.w.BadRecords(r.Context(), r.connector)
	if err != nil {
		return err
	}
	return r.respond(http.StatusOK, out)
}

// skip stores the request, and restarts the failed tasks. If the restart is forwarded, the leader stores the same request again.
func (s *server) skip(r *request) error {
	if _, _, err := s.get(r.connector); err != nil {
		return err
	}
	p := connectors.Position{Partition: -1, Offset: -1}
	if err := r.decode(&p); err != nil {
		return err
	}
	if err := s.w.Skip(r.Context(), r.connector, p); err != nil {
		return err
	}
	failed := herder.Restart{Connector: r.connector, IncludeTasks: true, OnlyFailed: true}
	out, err := s.do(r, herder.Request{Op: herder.RestartMany, Connector: r.connector, Restart: failed})
	if out == nil {
		return err
	}
	return r.respond(http.StatusAccepted, p)
}
