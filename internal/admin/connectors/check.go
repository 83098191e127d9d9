package connectors

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/client/service"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// Move describes the migration of one connector from one Connect cluster (the origin) to another (the target).
type Move struct {
	Name     string
	From, To *Worker
	Changes  map[string]string // settings for the target, over those of the origin
	// SameConverters says that both workers have the same default converters with the same settings. The REST API does not show them.
	SameConverters bool
	// SameProviders says that the target resolves the references of the configuration as the origin does. A worker takes a reference to
	// a config provider that it lacks for plain text, and its validation passes.
	SameProviders bool
	Resume        bool          // a paused or stopped connector may move, which starts it
	Settle        time.Duration // how long the offsets of a stopped connector must stay the same
	Report        func(string)  // gets a sentence for each step that is done, and for each warning of the target
	// DryRun ends Run after its checks.
	DryRun bool
}

// Assessment says what would become of a connector on the target. Its sentences have no secret of the configuration.
type Assessment struct {
	Class     string
	Errors    []string // why the target cannot run it
	Obstacles []string // why it cannot move there, although the target can run it
	Warnings  []string

	tables   []string          // that a JDBC source is expected to read on the target
	settings map[string]string // that the move adds for the target
}

// Check changes nothing on either worker.
func (m Move) Check(ctx context.Context) (Assessment, error) {
	origin, target, err := m.copies(ctx)
	if err == nil {
		err = errors.Join(origin.read(ctx), target.read(ctx))
	}
	if err != nil {
		return Assessment{}, err
	}
	v, err := m.assess(ctx, origin, target)
	if conflict := m.conflict(origin, target); conflict != nil {
		v.Obstacles = append(v.Obstacles, conflict.Error()+".")
	}
	return v, redact.Error(err, redact.Secrets(origin.Config)...)
}

func (m Move) copies(ctx context.Context) (origin, target *deployment, err error) {
	origin, err = m.From.find(ctx, m.Name)
	if err == nil && origin.Config == nil {
		err = fmt.Errorf("%s has no connector %s", m.From, m.Name)
	}
	if err == nil {
		target, err = m.To.find(ctx, m.Name)
	}
	return origin, target, err
}

// config returns the configuration for the target.
func (m Move) config(origin *deployment) map[string]string {
	config := maps.Clone(origin.Config)
	maps.Copy(config, m.Changes)
	delete(config, markKey)
	if m.readsBinlog(origin) {
		config[takeoverKey] = strconv.FormatBool(m.From.java())
	}
	return config
}

func (m Move) assess(ctx context.Context, origin, target *deployment) (v Assessment, err error) {
	config := m.config(origin)
	v.Class = origin.class()
	if v.Errors, v.Warnings, err = m.To.validate(ctx, config); err == nil && len(v.Errors) == 0 {
		v.Obstacles, err = m.obstacles(ctx, origin, config)
	}
	if err == nil && len(v.Errors)+len(v.Obstacles) == 0 {
		err = m.checkTables(ctx, origin, target, &v)
	}
	if err == nil && len(v.Errors)+len(v.Obstacles) == 0 && m.readsBinlog(origin) {
		err = m.checkBinlog(ctx, origin, &v)
	}
	if strings.EqualFold(config["consumer.override.auto.offset.reset"], "latest") {
		v.Warnings = append(v.Warnings, "With auto.offset.reset=latest, a partition without a committed offset skips what arrives during the move.")
	}
	secrets := redact.Secrets(config)
	for _, sentences := range [][]string{v.Errors, v.Obstacles, v.Warnings} {
		for i := range sentences {
			sentences[i] = redact.Text(sentences[i], secrets...)
		}
	}
	return v, err
}

// reference is one to a config provider, such as ${file:/run/secrets/db:password}.
var reference = regexp.MustCompile(`\$\{[^}]*:[^}]*\}`)

func (m Move) obstacles(ctx context.Context, origin *deployment, config map[string]string) (all []string, err error) {
	add := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	if m.From.Cluster != m.To.Cluster {
		add("The workers use different Kafka clusters, %s and %s.", m.From.Cluster, m.To.Cluster)
	}
	if !m.To.since(7) {
		add("%s has version %s; a stopped connector can be created from Kafka 3.7 on.", m.To, m.To.Version)
	}
	var inherited []string
	for _, key := range []string{"key.converter", "value.converter"} {
		if strings.TrimSpace(config[key]) == "" {
			inherited = append(inherited, key)
		}
	}
	if len(inherited) > 0 && !m.SameConverters {
		add("It uses its worker's %s, and the other worker may have another format. Add the settings of the worker's file as KEY=VALUE, "+
			"or give --same-converters if both workers have the same.", strings.Join(inherited, " and "))
	}
	var referring []string
	for _, key := range slices.Sorted(maps.Keys(config)) {
		if _, changed := m.Changes[key]; !changed && reference.MatchString(config[key]) {
			referring = append(referring, key)
		}
	}
	if len(referring) > 0 && !m.SameProviders {
		add("It refers to a config provider in %s, and a worker without that provider would use the reference as the value. "+
			"Give --same-providers if both workers have it, or set other values as KEY=VALUE.", strings.Join(referring, " and "))
	}
	if why := m.otherStart(origin); why != "" {
		add("%s", why)
	}
	if !m.From.since(5) {
		add("%s has version %s; a connector can be stopped and its offsets read from Kafka 3.5 on.", m.From, m.From.Version)
		return all, nil
	}
	if origin.Type != "source" && origin.Type != "sink" {
		add("%s lacks its class, and so does not show its offsets.", m.From)
		return all, nil
	}
	now, err := origin.offsets(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := m.translate(origin, now); err != nil {
		add("It cannot continue at its position: %v.", err)
	}
	return all, nil
}

// validate returns what the worker finds wrong with a configuration.
func (w *Worker) validate(ctx context.Context, config map[string]string) (wrong, warnings []string, err error) {
	var response struct {
		Configs []struct {
			Value struct {
				Name   string
				Errors []string
			}
		}
	}
	class := config["connector.class"]
	warnings, err = w.call(ctx, "PUT", "/connector-plugins/"+url.PathEscape(class)+"/config/validate", config, &response)
	if r, is := errors.AsType[*service.Refusal](err); is && strings.HasPrefix(r.Message, "Failed to find any class") {
		return []string{fmt.Sprintf("%s does not have the class %s.", w, class)}, nil, nil
	} else if is && (r.Status == http.StatusBadRequest || r.Status == http.StatusInternalServerError) { // a plugin has thrown an exception
		return []string{r.Message}, nil, nil
	}
	for _, c := range response.Configs {
		for _, text := range c.Value.Errors {
			if !strings.Contains(text, c.Value.Name) {
				text = c.Value.Name + ": " + text
			}
			wrong = append(wrong, text)
		}
	}
	return wrong, warnings, err
}
