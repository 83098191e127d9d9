package worker

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/connect/rest"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// kafkaExtension in rest.extension.classes applies Kafka's users and ACLs to the REST API. Earlier releases refuse an unknown class,
// whereas they would ignore a new setting and leave the API unprotected.
const kafkaExtension = "io.millrace.connect.KafkaAuthRestExtension"

func (w *Worker) store() rest.Store { return rest.Store(keyConfigTopic.Get(w.settings)) }

// secure enables authentication with Kafka's users and authorization with its ACLs if rest.extension.classes has kafkaExtension. It also
// reports settings that are less safe than they look.
func (w *Worker) secure() error {
	classes := fields(w.props["rest.extension.classes"])
	switch on := slices.Contains(classes, kafkaExtension); {
	case on && len(classes) > 1:
		return fmt.Errorf("rest.extension.classes: %s cannot be combined with another class", kafkaExtension)
	case on:
		if err := w.openGate(); err != nil {
			return err
		}
	case tenancy.Enabled(w.props):
		return fmt.Errorf("%s has no effect in a worker; set rest.extension.classes=%s", tenancy.MethodKey, kafkaExtension)
	default:
		for _, key := range slices.Sorted(maps.Keys(w.props)) {
			if tenancy.IsKey(key) {
				// Verdict: harmless.
				w.log.Warn("a setting has no effect without rest.extension.classes="+kafkaExtension, "setting", key)
			}
		}
	}
	if len(classes) == 0 && w.props["rest.basic.auth.file"] != "" {
		// Verdict: exception: A written address stays open, so that its callers keep working. Other machines get no files without
		// authentication.
		w.log.Warn("the REST API has no authentication: rest.basic.auth.file needs rest.extension.classes=BasicAuthSecurityRestExtension")
	}
	if k := w.inheritsUnexpectedly(); k != "" {
		// Verdict: exception: A written address stays open, so that its callers keep working. Other machines get no files without
		// authentication.
		w.reportSetting(finding.ConnectInheritsCredentials,
			fmt.Sprintf("the worker %s has security settings but no credentials under %s., so a connector without its own acts as the worker", w.id(), k))
	}
	if len(classes) > 0 && w.shared && !w.sessioned() {
		// Verdict: exception: A written address stays open, so that its callers keep working. Other machines get no files without
		// authentication.
		w.reportSetting(finding.ConnectUnsignedRequests,
			fmt.Sprintf("the worker %s has connect.protocol=%s, so it accepts task configurations without authentication", w.id(), keyProtocol.Get(w.settings)))
	}
	return nil
}

func (w *Worker) reportSetting(code finding.Code, text string) {
	w.log.Warn(text, "remedy", code.Kind().Remedy)
	w.reporter.Board.Add(finding.Source{Name: string(code), Check: func(_ context.Context, r *finding.Round) error {
		r.See(code, w.reporter.Subject(), text)
		return nil
	}})
}

// openGate creates w.gate, which authenticates and authorizes the requests to the REST API.
func (w *Worker) openGate() error {
	if w.shared && !w.sessioned() {
		return fmt.Errorf("%s needs connect.protocol=sessioned: otherwise anyone could write task configurations", kafkaExtension)
	}
	for _, key := range []string{"rest.basic.auth.file", "rest.basic.auth.skip.paths"} {
		if w.props[key] != "" {
			// Verdict: harmless.
			w.log.Warn("a setting has no effect with "+kafkaExtension, "setting", key)
		}
	}
	p := maps.Clone(w.props)
	maps.DeleteFunc(p, func(key, _ string) bool { return strings.HasPrefix(key, "ssl.") && key != tenancy.CertificatesKey })
	maps.Copy(p, restTLS(w.props)) // the gate needs the TLS settings of the listener, not those of the Kafka client
	c, err := tenancy.ReadConfig(p, clientOf(w.props), "/health")
	if err != nil {
		return err
	}
	own, err := w.ownClient()
	if err != nil {
		return err
	}
	c.Own, c.Log = append(own, w.config.Kafka...), w.log
	c.Store, c.Standalone = string(w.store()), !w.shared
	if isProbe := c.Public; w.shared {
		c.Public = func(r *http.Request) bool { return isProbe(r) || isBetweenWorkers(r) }
	}
	w.gate = tenancy.New(c)
	w.gate.WatchWildcards(w.reporter.Board, w.reporter.Subject(), w.store().Permission(acl.Read), w.store().Permission(acl.Write), rest.Operating("*"))
	return nil
}

func (w *Worker) inheritanceIsSet() bool {
	return strings.TrimSpace(w.props[keyInherit.Info().Name]) != ""
}

// inherits reports whether the clients of connectors get the worker's credentials.
func (w *Worker) inherits() bool {
	if w.inheritanceIsSet() {
		return keyInherit.Get(w.settings)
	}
	return w.gate == nil
}

// inherited returns the worker's properties that the clients of connectors get.
func (w *Worker) inherited() client.Properties {
	p := clientOf(w.props)
	if !w.inherits() {
		maps.DeleteFunc(p, func(key, _ string) bool { return tenancy.IsCredential(key) })
	}
	return p
}

// inheritsUnexpectedly returns a kind of client that has security settings and lacks the worker's kind of credentials, or "".
// On Apache Kafka such a file makes each connector bring its own.
func (w *Worker) inheritsUnexpectedly() clientKind {
	if w.inheritanceIsSet() || !hasCredentials(w.inherited()) {
		return ""
	}
	for _, k := range []clientKind{consumer, producer} {
		own := under(w.props, string(k)+".")
		secured := slices.ContainsFunc(slices.Collect(maps.Keys(own)), func(key string) bool {
			return key == "security.protocol" || strings.HasPrefix(key, "sasl.") || strings.HasPrefix(key, "ssl.")
		})
		if secured && !hasCredentials(own) || own["sasl.mechanism"] != "" && own["sasl.jaas.config"] == "" && w.props["sasl.jaas.config"] != "" {
			return k
		}
	}
	return ""
}

func hasCredentials(p map[string]string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(p)), func(key string) bool { return tenancy.IsCredential(key) && key != "ssl.keystore.type" })
}
