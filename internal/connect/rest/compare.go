package rest

import (
	"net/http"

	"github.com/millrace-io/millrace/internal/admin/rowdiff"
)

func (s *server) compareRows(r *request) error {
	var step rowdiff.Request
	if err := r.decode(&step); err != nil {
		return err
	}
	for _, connector := range []string{r.PathValue("c"), step.Sink} {
		if _, _, err := s.get(connector); err != nil {
			return err
		}
	}
	out, err := s.w.CompareRows(r.Context(), r.PathValue("c"), step)
	if err != nil {
		return err
	}
	return r.respond(http.StatusOK, out)
}
