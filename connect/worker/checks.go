package worker

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/reporter"
	"github.com/millrace-io/millrace/internal/connect/confine"
	"github.com/millrace-io/millrace/internal/connectors/file"
	"github.com/millrace-io/millrace/internal/network/expiry"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// startChecks evaluates the production checklist for the worker's settings, and watches those of its connectors.
func (w *Worker) startChecks() {
	checks := finding.Checks{finding.CheckFileAccess: nil, finding.CheckCredentials: nil}
	if dirs := file.Directories.Get(w.settings); len(dirs) == 0 || slices.Contains(dirs, "/") {
		checks.Fail(finding.CheckFileAccess, "connectors can read and write every file that the worker %s can", w.id())
	} else {
		for _, path := range reachableSecrets(dirs, w.props) {
			checks.Fail(finding.CheckFileAccess, "connectors of the worker %s can read %s", w.id(), path)
		}
	}
	if w.gate == nil { // with Kafka's users, ACLs decide who may refer to a provider
		for _, name := range unconfinedProviders(w.config.Properties) {
			checks.Fail(finding.CheckFileAccess, "connectors of the worker %s can read its files through the config provider %s, "+
				"which has no allowed.paths", w.id(), name)
		}
	}
	if hasCredentials(w.inherited()) {
		checks.Fail(finding.CheckCredentials, "connectors inherit the credentials of the worker %s", w.id())
	}
	for _, k := range []clientKind{consumer, producer} {
		if hasCredentials(under(w.props, string(k)+".")) {
			checks.Fail(finding.CheckCredentials, "connectors share the credentials that the worker %s has under %s.", w.id(), k)
		}
	}
	w.reporter.SetChecks(checks)
	w.reporter.WatchCertificates(w.props)
	w.reporter.Board.Add(finding.Source{Name: "the connectors' passwords", Check: w.checkPasswords})
	w.reporter.Board.Add(finding.Source{Name: "the connectors' certificates", Every: reporter.CertificateInterval, Check: w.checkCertificates})
}

// checkListeners evaluates the production checklist for the listeners of the REST API.
func (w *Worker) checkListeners(listeners []*httpserver.Address) {
	var skip []string
	if w.gate == nil {
		skip = fields(w.props["rest.basic.auth.skip.paths"])
	}
	w.reporter.SetChecks(httpserver.Checks(listeners, len(fields(w.props["rest.extension.classes"])) > 0, skip))
}

// unconfinedProviders returns the names of the config providers that read any file of the worker.
func unconfinedProviders(settings map[string]string) []string {
	return slices.DeleteFunc(config.ParseList(settings[config.ProvidersKey]), func(name string) bool {
		own := under(settings, config.ProvidersKey+"."+name+".")
		readsFiles := strings.Contains(own["class"], "FileConfigProvider") || strings.Contains(own["class"], "DirectoryConfigProvider")
		allowed := config.ParseList(own["param.allowed.paths"])
		return !readsFiles || len(allowed) > 0 && !slices.Contains(allowed, "/")
	})
}

// reachableSecrets returns the files with secrets of a worker that lie in the directories which its connectors may read.
func reachableSecrets(dirs confine.Directories, settings map[string]string) []string {
	paths := []string{"/proc/self/environ"}
	for key, path := range settings {
		if strings.HasSuffix(key, "keystore.location") && path != "" {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return slices.DeleteFunc(slices.Compact(paths), func(path string) bool { return dirs.Check(path) != nil })
}

// connectorConfigs returns the configurations as they were written, by connector.
func (w *Worker) connectorConfigs() map[string]map[string]string {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := make(map[string]map[string]string)
	for _, name := range w.herder.Configs.Names() {
		all[name] = maps.Clone(w.herder.Configs.Get(name).Props)
	}
	return all
}

func (w *Worker) checkCertificates(_ context.Context, r *finding.Round) error {
	for name, props := range w.connectorConfigs() {
		maps.DeleteFunc(props, func(key, _ string) bool { return !strings.Contains(key, "ssl") })
		// A connector whose settings or stores cannot be read fails, which has a finding of its own.
		if expanded, err := w.expand(props); err == nil {
			stores, _ := expiry.Read("the connector "+name, expanded)
			expiry.Report(r, finding.Subject("connector", name), stores...)
		}
	}
	return nil
}

func (w *Worker) checkPasswords(context.Context, *finding.Round) error {
	if w.starting.Load() != nil { // it has not read all configurations
		return nil
	}
	checks := finding.Checks{finding.CheckPasswords: nil}
	for name, props := range w.connectorConfigs() {
		for key, value := range props {
			if hasLiteralPassword(key, value) {
				checks.Fail(finding.CheckPasswords, "the connector %s has a password in %s", name, key)
			}
		}
	}
	slices.Sort(checks[finding.CheckPasswords])
	w.reporter.SetChecks(checks)
	return nil
}

// These are narrower than package redact, which hides whatever might be a secret: a match here fails the checklist.
var (
	passwordKey      = regexp.MustCompile(`(password|secret|token|user\.info|(secret|api|keystore|secret\.access)\.key)$`)
	embeddedPassword = regexp.MustCompile(`(?i)(password|secret)\s*=\s*["']?[^"'&;\s]|://[^/:@]*:[^/@]+@`)
)

// hasLiteralPassword reports whether a setting contains a password that does not come from a config provider.
func hasLiteralPassword(key, value string) bool {
	if passwordKey.MatchString(key) {
		return !reference.MatchString(value) && !slices.Contains([]string{"", "true", "false"}, strings.TrimSpace(value))
	}
	embeds := strings.HasSuffix(key, "url") || strings.HasSuffix(key, "jaas.config")
	return embeds && embeddedPassword.MatchString(reference.ReplaceAllString(value, ""))
}
