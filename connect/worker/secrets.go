package worker

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/rest"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// secrets are the values that a configuration refers to, such as that of ${file:/run/secrets/db.properties:password}. Responses of the REST API and
// statuses have the reference in place of the value. A secret that is written in the configuration itself has redact.Hidden.
type secrets struct {
	worker *secrets // the secrets of the worker's own configuration; nil in that instance itself

	mu    sync.Mutex
	known []secret // the newest last
}

type secret = redact.Secret

const (
	// keptSecrets limits how many secrets are remembered, because their values may change repeatedly.
	keptSecrets = 1000
	// shortestSecret is the minimum length of a value that is hidden everywhere: "1" occurs in too many messages.
	shortestSecret = 4
)

// reference is a reference to a value, as the package config reads it.
var reference = regexp.MustCompile(`\$\{[^}]*\}`)

// learn adds the values that the references in a configuration resolve to. expanded is the configuration with these values.
func (s *secrets) learn(providers []string, props, expanded map[string]string) {
	var found []secret
	add := func(key, value, shown string) {
		for _, form := range forms(value) {
			if len(form) >= shortestSecret && form != "true" && form != "false" && !isPlainName(key, expanded[key], form) {
				found = append(found, secret{Value: form, Shown: shown})
			}
		}
	}
	pairs := slices.Clone(providers)
	var references, keys []string
	for _, key := range slices.Sorted(maps.Keys(props)) {
		if written := props[key]; written != expanded[key] && !isProviderKey(key) {
			add(key, expanded[key], referencesOf(written))
			for _, r := range reference.FindAllString(written, -1) {
				pairs = append(pairs, strconv.Itoa(len(references)), r)
				references, keys = append(references, r), append(keys, key)
			}
		}
	}
	if values, err := config.PropertiesOf(pairs...).Expand(); err == nil { // an error: a file has changed since; found has the whole values
		for i, r := range references {
			if value, _ := values.Get(strconv.Itoa(i)); value != r {
				add(keys[i], value, r)
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range found {
		if !slices.Contains(s.known, one) {
			s.known = append(s.known, one)
		}
	}
	literal := redact.Secrets(expanded)
	for _, one := range literal[:min(len(literal), keptSecrets/2)] {
		if !slices.ContainsFunc(s.known, func(k secret) bool { return k.Value == one.Value }) {
			s.known = append(s.known, one)
		}
	}
	s.known = slices.Delete(s.known, 0, max(len(s.known)-keptSecrets, 0))
}

var (
	// word matches a value that also occurs in ordinary text.
	word = regexp.MustCompile(`^[a-z]{1,10}$`)
	// token matches what hide takes as a unit: a reference, an escape, or a run of lower-case letters.
	token = regexp.MustCompile(`\$\{[^}]*\}|\\u[0-9a-f]{4}|\\[nrt]|%[0-9a-f]{2}|[a-z]+`)
	// nameKey matches the settings that name a user, a database, a host or a resource of Kafka.
	nameKey  = regexp.MustCompile(`(^|\.)(user|(user|db|host)?name|topics?|topic\.prefix|(group|client)\.id)$`)
	jaasUser = regexp.MustCompile(`\busername\s*=\s*["']?(\w+)`)
)

// isPlainName reports whether a part of a setting's value is an ordinary word that serves as a name, such as the user "connect".
func isPlainName(key, value, part string) bool {
	user := jaasUser.FindStringSubmatch(value)
	return word.MatchString(part) && (nameKey.MatchString(key) || user != nil && user[1] == part && countWord(value, part) == 1)
}

// countWord counts a word as a whole value of a JAAS configuration.
func countWord(jaas, word string) int {
	values := strings.FieldsFunc(jaas, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`="';`, r) })
	return len(slices.DeleteFunc(values, func(v string) bool { return v != word }))
}

// referencesOf leaves out the text around the references of a value, which may have a secret of its own.
func referencesOf(written string) string {
	return strings.Join(reference.FindAllString(written, -1), " ")
}

// quoted is a value within another, as the password in sasl.jaas.config.
var quoted = regexp.MustCompile(`"([^"]+)"`)

// forms returns how a value may appear in an error: whole, one line or one item of it, the secret parts of a URL, and each of these escaped.
func forms(value string) (all []string) {
	parts := append([]string{value}, strings.FieldsFunc(value, func(r rune) bool { return r == '\n' || r == '\r' || r == ',' })...)
	for _, q := range quoted.FindAllStringSubmatch(value, -1) {
		parts = append(parts, q[1])
	}
	for _, part := range slices.Clone(parts) {
		if u, err := url.Parse(strings.TrimSpace(part)); err == nil && u.Host != "" {
			password, _ := u.User.Password()
			parts = append(parts, password, u.RawQuery)
		}
	}
	for _, part := range parts {
		all = append(all, redact.Forms(strings.TrimSpace(part))...)
	}
	return all
}

func (s *secrets) all() []secret {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.known)
}

// hide returns a text with references in place of values. It does not replace an ordinary word within a longer one.
func (s *secrets) hide(text string) string {
	known := s.all()
	if s.worker != nil {
		known = append(known, s.worker.all()...)
	}
	words := map[string]string{}
	known = slices.DeleteFunc(known, func(k secret) bool {
		if !strings.Contains(text, k.Value) || !word.MatchString(k.Value) {
			return false
		}
		words[k.Value] = cmp.Or(words[k.Value], k.Shown)
		return true
	})
	text = redact.Replace(text, known)
	if len(words) == 0 {
		return text
	}
	return token.ReplaceAllStringFunc(text, func(t string) string { return cmp.Or(words[t], t) })
}

// log returns a logger that hides these values.
func (s *secrets) log(to *slog.Logger) *slog.Logger {
	return slog.New(redact.Log{Handler: to.Handler(), Hide: s.hide})
}

// hideIn returns an error without the values, with the same HTTP status.
func (s *secrets) hideIn(err error) error {
	if err == nil {
		return nil
	}
	text := s.hide(err.Error())
	if text == err.Error() {
		return err
	}
	if e, is := errors.AsType[*rest.Error](err); is {
		return &rest.Error{Status: e.Status, Message: text}
	}
	return errors.New(text)
}

// written returns the outcome of a validation with the values as they were written: the configuration was checked with those that it refers to.
func (s *secrets) written(infos plugin.Infos, props, expanded map[string]string) plugin.Infos {
	infos.Name = props["connector.class"]
	for i := range infos.Configs {
		v := &infos.Configs[i].Value
		text, set := props[v.Name]
		if set && text != expanded[v.Name] {
			v.Value = &text
		}
		for j, e := range v.Errors {
			if set && text != expanded[v.Name] { // also where the value is short
				e = strings.Replace(e, "Invalid value "+expanded[v.Name]+" for ", "Invalid value "+text+" for ", 1)
			}
			v.Errors[j] = s.hide(e)
		}
		for j, r := range v.Recommended {
			v.Recommended[j] = s.hide(r)
		}
	}
	for i, warning := range infos.Warnings {
		infos.Warnings[i] = s.hide(warning)
	}
	return infos
}

// redactingWorker wraps the worker for the REST API. It removes the values of config providers from each response.
type redactingWorker struct{ *api }

// secretsOf returns what a connector refers to now, and what its tasks here referred to before.
func (a *api) secretsOf(connector string) *secrets {
	all := &secrets{worker: &a.own}
	a.runsMu.Lock()
	for unit, h := range a.history {
		if unit.Connector == connector {
			all.known = append(all.known, h.secrets.all()...)
		}
	}
	a.runsMu.Unlock()
	var props map[string]string
	a.View(func(c *herder.Configs) {
		if k := c.Get(connector); k != nil {
			props = maps.Clone(k.Props)
		}
	})
	if expanded, err := a.expand(props); err == nil {
		all.learn(a.providers, props, expanded)
	}
	return all
}

func (d redactingWorker) Explain(connector string) rest.Explanation {
	out, s := d.api.Explain(connector), d.secretsOf(connector)
	for _, texts := range [][]string{out.Findings, out.Events, out.Progress, out.Leaves} {
		for i, text := range texts {
			texts[i] = redact.With(s.hide, text)
		}
	}
	out.Summary = redact.With(s.hide, out.Summary)
	return out
}

func (d redactingWorker) Offsets(ctx context.Context, connector string) ([]rest.Offset, error) {
	out, err := d.api.Offsets(ctx, connector)
	if err != nil {
		err = d.secretsOf(connector).hideIn(err)
	}
	return out, err
}

func (d redactingWorker) Alter(ctx context.Context, connector string, offsets []rest.Offset) (string, error) {
	var out string
	err := recoverPanic(func() (err error) {
		out, err = d.api.Alter(ctx, connector, offsets)
		return err
	})
	if err != nil {
		err = d.secretsOf(connector).hideIn(err)
	}
	return out, err
}

func (d redactingWorker) Replay(ctx context.Context, connector string, request rest.Replay) (rest.Replayed, error) {
	out, err := d.api.Replay(ctx, connector, request)
	if err != nil {
		err = d.secretsOf(connector).hideIn(err)
	}
	return out, err
}
