package worker

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/rest"
	"github.com/millrace-io/millrace/internal/connectors/file"
	"github.com/millrace-io/millrace/internal/connectors/logs/logfile"
	"github.com/millrace-io/millrace/internal/connectors/logs/pipeline"
)

// A worker holds files and passwords, so it limits the callers on other machines that have not authenticated. The worker that a caller
// reaches applies these limits, and signs a request that it forwards, because the next worker sees only the forwarder's address.

// forwardedHeader has the signature of a forwarded request.
const forwardedHeader = "X-Millrace-Forwarded"

// localOnlyMessage says why a worker refuses other machines.
const localOnlyMessage = "The worker answers only callers on its own machine, because its file sets neither listeners nor rest.extension.classes. " +
	"Set rest.extension.classes to require authentication, or listeners=http://:8083 to let every machine in without it."

// servesLocalOnly reports whether the user has chosen neither an address nor authentication for the listener that Serve binds.
func (w *Worker) servesLocalOnly() bool {
	return !keyListeners.IsSet(w.settings) && len(fields(w.props["rest.extension.classes"])) == 0
}

// CheckRemote implements rest.Worker.
func (a *api) CheckRemote(admin bool) error {
	if _, ownAddress := a.props["admin.listeners"]; !a.localOnly || admin && ownAddress {
		return nil
	}
	return &rest.Error{Status: http.StatusForbidden, Message: localOnlyMessage}
}

// CheckRemoteConfig implements rest.Worker. With file.connectors.directories, the connectors confine themselves.
func (a *api) CheckRemoteConfig(props map[string]string) error {
	if len(file.Directories.Get(a.settings)) > 0 {
		return nil
	}
	unchanged := false
	a.View(func(c *herder.Configs) {
		stored := c.Get(props["name"])
		unchanged = stored != nil && maps.Equal(stored.Props, props)
	})
	if unchanged { // operators send their configurations again and again
		return nil
	}
	expanded, err := a.expand(props)
	if err != nil {
		return badRequest("%v", err)
	}
	what := a.opensFiles(expanded)
	if what == "" {
		return nil
	}
	const text = "%s opens files of the worker, and the caller is on another machine and has not authenticated. A request through a " +
		"proxy, or in HTTP/1.0, counts as such. Name the directories that connectors may use in the worker's %s " +
		"(--connect-files of millrace up), or require authentication."
	return &rest.Error{Status: http.StatusForbidden, Message: fmt.Sprintf(text, what, file.Directories.Info().Name)}
}

// opensFiles names the part of a connector that file.connectors.directories would confine, or returns "".
func (w *Worker) opensFiles(props map[string]string) string {
	class, err := w.plugins.Connector(props["connector.class"])
	if err == nil && slices.Contains([]string{file.Source.Class, file.Sink.Class, logfile.Source.Class}, class.Class()) {
		return class.Class()
	}
	withoutFiles := pipeline.In([]string{file.None})
	forFiles := func(f connect.Finding) bool {
		return f.Refused && strings.Contains(f.Message, file.Directories.Info().Name)
	}
	for _, name := range config.ParseList(props["transforms"]) {
		prefix := "transforms." + name + "."
		transform, err := w.plugins.Transform(props[prefix+"type"])
		if err == nil && transform.Class == withoutFiles.Class && slices.ContainsFunc(withoutFiles.Config.ReviewUnder(prefix, props), forFiles) {
			return "The transform " + name
		}
	}
	return ""
}

// SignForwarded implements rest.Worker.
func (a *api) SignForwarded(r *http.Request, body []byte) {
	r.Header.Set(forwardedHeader, a.forwardedSignature(r, body))
}

// IsForwarded implements rest.Worker.
func (a *api) IsForwarded(r *http.Request, body []byte) bool {
	sent := r.Header.Get(forwardedHeader)
	return sent != "" && hmac.Equal([]byte(sent), []byte(a.forwardedSignature(r, body)))
}

// forwardedSignature returns "" for a worker that has no peers. The protocols without a session key sign with the random id of the config
// topic, which only the clients of the Kafka cluster can know.
func (a *api) forwardedSignature(r *http.Request, body []byte) string {
	if !a.shared || !a.Ready() {
		return ""
	}
	secret := a.sessionKey().Key
	if secret == "" {
		secret = a.topics.ID(keyConfigTopic.Get(a.settings))
	}
	if secret == "" {
		return ""
	}
	mac := hmac.New(sha256.New, []byte(secret))
	fmt.Fprintf(mac, "%s %q %q\n", r.Method, strings.Trim(r.URL.Path, "/"), r.URL.RawQuery)
	mac.Write(body)
	return base64.StdEncoding.EncodeToString(mac.Sum(nil))
}
