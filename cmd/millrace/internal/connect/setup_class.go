package connect

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/internal/admin/rowdiff"
)

// NamesOf returns the connectors whose configurations are wanted.
func (s Setup) NamesOf(cmd *cobra.Command, wanted func(props map[string]string) bool) (names []string, err error) {
	var all map[string]struct {
		Info struct{ Config map[string]string }
	}
	_, err = s.get(cmd, "/connectors?expand=info", &all)
	for name, c := range all {
		if wanted(c.Info.Config) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, err
}

// Offsets decodes the committed offsets of a connector, as the REST API lists them.
func (s Setup) Offsets(cmd *cobra.Command, name string, into any) error {
	return s.read(cmd, "/connectors/"+url.PathEscape(name)+"/offsets", into)
}

// CompareRows runs a step of the comparison of a captured table with its copy.
func (s Setup) CompareRows(cmd *cobra.Command, source string, step rowdiff.Request) (out rowdiff.Response, _ error) {
	text, err := s.call(cmd, "POST", "/connectors/"+url.PathEscape(source)+"/verify", step)
	if refused, ok := errors.AsType[*workerError](err); ok && refused.status == http.StatusNotFound && strings.Contains(err.Error(), "HTTP 404") {
		return out, errors.New("the worker cannot compare tables: it is Apache Kafka's, or of an earlier release")
	} else if err != nil {
		return out, err
	}
	err = json.Unmarshal(text, &out)
	return out, err
}
