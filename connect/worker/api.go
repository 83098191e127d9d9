package worker

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/rest"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// api implements rest.Worker, the interface through which the REST API uses a worker.
type api struct{ *Worker }

func (a *api) Plugins() *plugin.Set      { return a.plugins }
func (a *api) Statuses() *store.Statuses { return a.statuses }

func (a *api) Ready() bool {
	select {
	case <-a.ready:
		return true
	default:
		return false
	}
}

func (a *api) View(f func(*herder.Configs)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f(a.herder.Configs)
}

func (a *api) Do(ctx context.Context, r herder.Request) (herder.Outcome, error) {
	if err := a.noteCreation(ctx, r); err != nil {
		return herder.Outcome{}, err
	}
	return a.do(ctx, r)
}

func (a *api) Follow(ctx context.Context, out herder.Outcome) (context.Context, context.CancelFunc) {
	return a.follow(ctx, out)
}

func (a *api) Tracking() (on, reset bool) {
	return keyTopicTracking.Get(a.settings), keyTopicReset.Get(a.settings)
}

func (a *api) ClusterID(ctx context.Context) (string, error) {
	options, err := a.ownClient()
	if err != nil {
		return "", err
	}
	cluster, err := transport.NewClient(append(options, a.config.Kafka...)...)
	if err != nil {
		return "", err
	}
	admin := kadm.NewClient(cluster)
	defer admin.Close()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	m, err := admin.BrokerMetadata(ctx)
	return m.Cluster, err
}

func (a *api) Validate(ctx context.Context, props map[string]string) (plugin.Infos, error) {
	return a.validate(ctx, props, false)
}

// validate validates a configuration after resolving its config provider references. The result shows the references, not their values. A
// stored configuration may have run under an earlier release, so it is exempt from the rules that apply only to new ones.
func (w *Worker) validate(ctx context.Context, props map[string]string, stored bool) (plugin.Infos, error) {
	if _, has := props["connector.class"]; !has {
		keys := make([]string, 0, len(props))
		for key, value := range props {
			keys = append(keys, key+"="+redact.Setting(key, value, "STRING"))
		}
		slices.Sort(keys)
		return plugin.Infos{}, &rest.Error{Status: http.StatusBadRequest, Message: "Connector config {" + strings.Join(keys, ", ") + "} contains no connector type"}
	}
	expanded, err := w.expand(props)
	if err != nil {
		return plugin.Infos{}, &rest.Error{Status: http.StatusBadRequest, Message: err.Error()}
	}
	hidden := secrets{worker: &w.own}
	hidden.learn(w.providers, props, expanded)
	rules := plugin.Rules{ExactlyOnce: keyExactlyOnce.Get(w.settings) == "enabled", Overrides: w.overrides, Stored: stored,
		Worker: w.reviewedDefaults(ctx, props["name"], expanded)}
	if !stored {
		rules.Pairs = (&api{w}).checkPairs
		rules.Providers, rules.Unresolved = w.unknownProviders(props), w.missingProviders(props)
	}
	if w.shared {
		rules.WorkerGroup, rules.Offsets = keyGroup.Get(w.settings), keyOffsetTopic.Get(w.settings)
	}
	if class, err := w.plugins.Connector(expanded["connector.class"]); err == nil && props["name"] != "" {
		ctx = connect.WithFactStore(ctx, w.factsOf(props["name"], class).readOnly())
	}
	var infos plugin.Infos
	err = recoverPanic(func() (err error) {
		reader := func() (*kgo.Client, error) {
			return (&api{w}).scanClient(expanded, "connector-consumer-"+props["name"])
		}
		forViews := view.Worker{Client: reader, Connectors: (&api{w}).storedProps, Cascading: (&api{w}).cascading,
			Offset: w.offsets.Of(props["name"]).Load}
		infos, err = w.plugins.Validate(view.WithWorker(ctx, forViews), expanded, rules)
		return err
	})
	if err != nil {
		return plugin.Infos{}, hidden.hideIn(err)
	}
	return hidden.written(infos, props, expanded), nil
}

func (a *api) Loggers() rest.Loggers { return &a.levels }

// levels exposes the worker's single logger under the logger names that runbooks for Kafka Connect use.
type levels struct {
	mu       sync.Mutex
	level    slog.LevelVar
	name     string
	modified time.Time
}

var loggerNames = []string{"org.apache.kafka.connect", "root"}

var slogLevels = map[string]slog.Level{"ALL": -8, "TRACE": -8, "DEBUG": slog.LevelDebug, "INFO": slog.LevelInfo, "WARN": slog.LevelWarn, "ERROR": slog.LevelError, "FATAL": 12, "OFF": 100}

func (l *levels) All() map[string]rest.Level {
	l.mu.Lock()
	defer l.mu.Unlock()
	name := l.name
	if name == "" {
		name = l.level.Level().String()
	}
	out := map[string]rest.Level{}
	for _, logger := range loggerNames {
		out[logger] = rest.Level{Level: name, Modified: l.modified}
	}
	return out
}

func (l *levels) Set(logger, level string) ([]string, error) {
	number, known := slogLevels[level]
	if !known {
		return nil, fmt.Errorf("unknown level %s", level)
	}
	if logger != "root" && !strings.HasPrefix(logger, "org.apache.kafka.connect") {
		return []string{}, nil // of a class that is not here
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.level.Set(number)
	l.name, l.modified = level, time.Now()
	return loggerNames, nil
}

// levelHandler is a log handler whose minimum level can change at run time.
type levelHandler struct {
	slog.Handler
	level *slog.LevelVar
}

func (h levelHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= h.level.Level() && h.Handler.Enabled(ctx, l)
}
func (h levelHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return levelHandler{h.Handler.WithAttrs(attrs), h.level}
}
func (h levelHandler) WithGroup(name string) slog.Handler {
	return levelHandler{h.Handler.WithGroup(name), h.level}
}
