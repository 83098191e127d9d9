package connect

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
)

// Setup has the requests of the commands that write configurations for the user: logs add, capture add and iceberg create.
type Setup struct{ workerClient }

// Flags adds the flags that name the worker.
func (Setup) Flags(cmd *cobra.Command) {
	cmd.Flags().String("url", "", command.WorkerService.Usage("the `URL` of a worker's REST API"))
	if cmd.Flags().Lookup("command-config") == nil { // a command that reaches a cluster has added it
		new(command.PropertyFlags).Flags(cmd, cmd.Flags(), "connect.url, connect.ssl.* or ssl.*, and basic.auth.user.info")
	}
}

// get decodes an answer, and reports whether the worker has the path.
func (s Setup) get(cmd *cobra.Command, path string, into any) (found bool, err error) {
	err = s.read(cmd, path, into)
	if refused, ok := errors.AsType[*workerError](err); ok && refused.status == http.StatusNotFound {
		return false, nil
	}
	return err == nil, err
}

// ClusterID returns the id of the worker's Kafka cluster.
func (s Setup) ClusterID(cmd *cobra.Command) (string, error) {
	var root struct {
		ID string `json:"kafka_cluster_id"`
	}
	_, err := s.get(cmd, "/", &root)
	return root.ID, err
}

// Stored returns the configuration of a connector, and nil if there is none.
func (s Setup) Stored(cmd *cobra.Command, name string) (props map[string]string, err error) {
	_, err = s.get(cmd, "/connectors/"+url.PathEscape(name)+"/config", &props)
	return props, err
}

// Put creates or updates a connector.
func (s Setup) Put(cmd *cobra.Command, props map[string]string) error {
	_, err := s.call(cmd, "PUT", "/connectors/"+url.PathEscape(props["name"])+"/config", props)
	return err
}

// checkValid returns an error if the worker would refuse a configuration.
func (s Setup) checkValid(cmd *cobra.Command, props map[string]string) error {
	if props["connector.class"] == "" {
		return errors.New("the configuration has no connector.class")
	}
	if faults, err := s.Validate(cmd, props); err != nil {
		return err
	} else if faults != nil {
		return errors.New(strings.Join(faults, "\n"))
	}
	return nil
}

// checkPut is the dry run of Put.
func (s Setup) checkPut(cmd *cobra.Command, props map[string]string) error {
	if err := s.checkValid(cmd, props); err != nil {
		return err
	}
	stored, err := s.Stored(cmd, props["name"])
	if err != nil {
		return err
	}
	if stored != nil {
		return command.Would(cmd, "replace the configuration of connector %s", props["name"])
	}
	return command.Would(cmd, "create connector %s", props["name"])
}

// Report is what a worker says about a connector.
type Report struct {
	State              string `json:"-"` // as in connect list; "" before the connector has one
	Findings, Progress []string
	Figures            map[string]int64
}

// Report returns nil if the worker is Apache Kafka's, or lacks the connector.
func (s Setup) Report(cmd *cobra.Command, name string) (*Report, error) {
	var status connectStatus
	path := "/connectors/" + url.PathEscape(name)
	if _, err := s.get(cmd, path+"/status", &status); err != nil {
		return nil, err
	}
	r := new(Report)
	if found, err := s.get(cmd, path+"/explain", r); !found || err != nil {
		return nil, err
	}
	r.State, _ = status.summary()
	return r, nil
}

// Validate asks the worker about a configuration, so that no connector is created if one would be refused.
// It returns what the worker has against it.
func (s Setup) Validate(cmd *cobra.Command, props map[string]string) (faults []string, err error) {
	text, err := s.call(cmd, "PUT", "/connector-plugins/"+url.PathEscape(props["connector.class"])+"/config/validate", props)
	if err != nil {
		return nil, err
	}
	var response struct {
		Configs []struct{ Value struct{ Errors []string } }
	}
	if err := json.Unmarshal(text, &response); err != nil {
		return nil, err
	}
	for _, c := range response.Configs {
		for _, message := range c.Value.Errors {
			faults = append(faults, props["name"]+": "+message)
		}
	}
	return faults, nil
}

// Notes returns what the worker says that a valid configuration would do.
func (s Setup) Notes(cmd *cobra.Command, props map[string]string) ([]string, error) {
	text, err := s.call(cmd, "PUT", "/connector-plugins/"+url.PathEscape(props["connector.class"])+"/config/validate?notes=true", props)
	if err != nil {
		return nil, err
	}
	var response struct{ Notes []string }
	err = json.Unmarshal(text, &response)
	return response.Notes, err
}
