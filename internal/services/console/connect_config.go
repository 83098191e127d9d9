package console

import (
	"encoding/json"
	"errors"
	"maps"
	"strings"

	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// A page receives a configuration with its secrets hidden, and sends it back in that form. The console then restores the stored values.

func storedConfig(r *call, w *service, name string) (config map[string]string, err error) {
	err = w.call(r.ctx, "GET", pathOf("connectors", name, "config"), nil, &config)
	return config, err
}

// connectorConfig is the only route that reveals the secrets of a connector, to a user who may change it.
func connectorConfig(r *call, w *service) (any, error) {
	config, err := storedConfig(r, w, r.PathValue("connector"))
	if err == nil && r.readOnly {
		config = shownConfig(r, w, config)
	}
	return map[string]map[string]string{"config": config}, err
}

// shownConfig also hides the secrets that are in the names of settings.
func shownConfig(r *call, w *service, config map[string]string) map[string]string {
	shown := withoutSecrets(r, w, config)
	connectors.HideSalts(shown)
	return shown
}

// withoutSecrets returns the configuration of a connector without the values that may be secrets.
func withoutSecrets(r *call, w *service, config map[string]string) map[string]string {
	var declared []connectors.Setting
	if class := config["connector.class"]; class != "" {
		err := w.call(r.ctx, "GET", pathOf("connector-plugins", class, "config"), nil, &declared)
		if err != nil && !missing(err) { // a worker before Kafka 3.2 has none; after another error, any key may be a password
			for name := range config {
				declared = append(declared, connectors.Setting{Name: name, Type: "PASSWORD"})
			}
		}
	}
	shown := connectors.WithoutSecrets(config, declared)
	for name, value := range shown {
		if !strings.Contains(value, redact.Hidden) {
			shown[name] = config[name] // with its white space, which saving would otherwise remove
		}
	}
	return shown
}

// connectorBasis has the whole configuration, secrets included, and shows it without them.
func (c *Console) connectorBasis(r *call) (basis, error) {
	w, err := c.worker(r)
	if err != nil {
		return basis{}, err
	}
	name := r.PathValue("connector")
	config, err := storedConfig(r, w, name)
	b := basis{what: "The connector " + name, fixed: config, absent: missing(err) && r.creates()}
	if err != nil && !b.absent {
		return basis{}, err
	}
	b.shown = shownConfig(r, w, config)
	return b, nil
}

// withStoredSecrets returns a configuration in which each value that is still as it was shown has its stored value again.
// It also returns those values, so that no response quotes them.
func withStoredSecrets(r *call, w *service, name string, given map[string]string) (map[string]string, []redact.Secret, error) {
	config := maps.Clone(given)
	maps.DeleteFunc(config, func(key, value string) bool { return !strings.Contains(key+value, redact.Hidden) })
	if len(config) == 0 || name == "" || !r.may(manageConnector, name) {
		return given, nil, nil
	}
	stored, err := storedConfig(r, w, name)
	if missing(err) || err == nil && given["connector.class"] != stored["connector.class"] { // another class may not hide the same keys
		return given, nil, nil
	}
	if err != nil {
		return nil, nil, err
	}
	config, secrets := maps.Clone(given), redact.Secrets(stored)
	if err := connectors.RestoreSalts(config, stored); err != nil {
		return nil, nil, errInvalid.with("%v.", err)
	}
	for key, shown := range withoutSecrets(r, w, stored) {
		if shown == stored[key] || !strings.Contains(given[key], redact.Hidden) {
			continue
		}
		if given[key] != shown {
			return nil, nil, errInvalid.with("%s was edited, but still has %s. Enter the whole value, or show the hidden values first.", key, redact.Hidden)
		}
		config[key] = stored[key]
		if shown == redact.Hidden { // also under a name that does not suggest a secret
			secrets = append(secrets, redact.Secrets(map[string]string{"password": stored[key]})...)
		}
	}
	return config, secrets, nil
}

// withoutQuotedSecrets hides secrets in the error of a worker.
func withoutQuotedSecrets(err error, secrets []redact.Secret) error {
	if p, refused := errors.AsType[*problem](err); refused && secrets != nil {
		return &problem{p.status, p.Code, redact.Text(p.Message, secrets...)}
	}
	return err
}

// configRequest is the body of a request with the configuration of a connector.
type configRequest struct {
	Config settingMap `json:"config"`
}

// configureConnector makes a connector, or gives one another configuration.
func configureConnector(r *call, w *service) (any, error) {
	var request configRequest
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	name := r.PathValue("connector")
	config, secrets, err := withStoredSecrets(r, w, name, request.Config)
	if err != nil {
		return nil, err
	}
	if err := connectors.RefuseHidden(config); err != nil {
		return nil, errInvalid.with("%v.", err)
	}
	response := new(warningsResponse)
	if r.creates() { // the worker refuses a name that exists, even one that was created meanwhile
		err = w.call(r.ctx, "POST", "/connectors", struct {
			Name   string            `json:"name"`
			Config map[string]string `json:"config"`
		}{name, config}, response)
	} else {
		err = w.call(r.ctx, "PUT", pathOf("connectors", name, "config"), config, response)
	}
	for i := 0; secrets != nil && i < len(response.Warnings); i++ {
		response.Warnings[i] = redact.Text(response.Warnings[i], secrets...)
	}
	return response, withoutQuotedSecrets(err, secrets)
}

// validation is a worker's answer to a validation, without the values that it repeats.
type validation struct {
	Name       string   `json:"name"`
	ErrorCount int      `json:"error_count"`
	Groups     []string `json:"groups"`
	Configs    []struct {
		Definition json.RawMessage `json:"definition"`
		Value      *struct {
			Name        string   `json:"name"`
			Recommended []string `json:"recommended_values"`
			Errors      []string `json:"errors"`
			Visible     bool     `json:"visible"`
		} `json:"value"`
	} `json:"configs"`
}

// validateConnector has the worker validate a configuration, and returns its answer: a definition and a value for each key.
func validateConnector(r *call, w *service) (any, error) {
	var request configRequest
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	config, secrets, err := withStoredSecrets(r, w, request.Config["name"], request.Config)
	if err != nil {
		return nil, err
	}
	class := config["connector.class"]
	if class == "" {
		return nil, errInvalid.with("The configuration has no connector.class.")
	}
	at := pathOf("connector-plugins", class, "config", "validate")
	if maps.Equal(config, request.Config) {
		var response json.RawMessage
		err := w.call(r.ctx, "PUT", at, config, &response)
		return response, err
	}
	var response validation
	err = w.call(r.ctx, "PUT", at, config, &response)
	for _, setting := range response.Configs {
		for i := 0; setting.Value != nil && i < len(setting.Value.Errors); i++ {
			setting.Value.Errors[i] = redact.Text(setting.Value.Errors[i], secrets...)
		}
	}
	return response, withoutQuotedSecrets(err, secrets)
}
