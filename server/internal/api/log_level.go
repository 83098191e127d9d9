package api

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/server/internal/controller"
)

// rootLogger is the only logger of a node.
const rootLogger = "root"

type namedLevel struct {
	name  string
	level slog.Level
}

// logLevels are Kafka's, from the most verbose. A node logs nothing at TRACE or FATAL.
var logLevels = []namedLevel{
	{"TRACE", slog.LevelDebug - 4}, {"DEBUG", slog.LevelDebug}, {"INFO", slog.LevelInfo},
	{"WARN", slog.LevelWarn}, {"ERROR", slog.LevelError}, {"FATAL", slog.LevelError + 4},
}

// LogLevel is the BROKER_LOGGER resource of a node (KIP-412): a slog.Handler whose level IncrementalAlterConfigs can change. As in
// Kafka, a change needs no controller, and lasts until the node restarts.
type LogLevel struct {
	slog.Handler
	node     int32
	override *atomic.Pointer[slog.Level] // holds nil until the first change
}

// NewLogLevel begins with the level of a logger.
func NewLogLevel(log *slog.Logger, node int32) *LogLevel {
	return &LogLevel{log.Handler(), node, new(atomic.Pointer[slog.Level])}
}

// Enabled implements slog.Handler. A change does not apply to the audit trail, so that no user can hide their own changes.
func (l *LogLevel) Enabled(ctx context.Context, level slog.Level) bool {
	if lowest := l.override.Load(); lowest != nil && !httpserver.IsAuditing(ctx) {
		return level >= *lowest
	}
	return l.Handler.Enabled(ctx, level)
}

// WithAttrs implements slog.Handler.
func (l *LogLevel) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &LogLevel{l.Handler.WithAttrs(attrs), l.node, l.override}
}

// WithGroup implements slog.Handler.
func (l *LogLevel) WithGroup(name string) slog.Handler {
	return &LogLevel{l.Handler.WithGroup(name), l.node, l.override}
}

func (l *LogLevel) name(ctx context.Context) string {
	for _, named := range logLevels {
		if l.Enabled(ctx, named.level) {
			return named.name
		}
	}
	return "OFF"
}

func (l *LogLevel) checkNode(name string) error {
	if id, err := strconv.ParseInt(name, 10, 32); err != nil || int32(id) != l.node {
		return kafka.InvalidRequest.Errorf("this is node %d; send requests for the log level of node %q to that node", l.node, name)
	}
	return nil
}

func (l *LogLevel) alter(ctx context.Context, r wire.IncrementalAlterConfigsRequestResources, validateOnly bool) error {
	if err := l.checkNode(r.ResourceName); err != nil || len(r.Configs) == 0 {
		return err
	}
	for _, c := range r.Configs {
		if c.Name != rootLogger {
			return kafka.InvalidConfig.Errorf("the logger %.100q does not exist; the only logger is %s", c.Name, rootLogger)
		}
	}
	const opSet = 0
	change := r.Configs[0]
	if len(r.Configs) > 1 || change.ConfigOperation != opSet || change.Value == nil {
		return kafka.InvalidRequest.Errorf("the level of the root logger can only be set, to one value")
	}
	i := slices.IndexFunc(logLevels, func(named namedLevel) bool { return named.name == *change.Value })
	if i < 0 {
		return kafka.InvalidConfig.Errorf("%.100q is not a log level; use TRACE, DEBUG, INFO, WARN, ERROR or FATAL", *change.Value)
	}
	if validateOnly {
		return nil
	}
	line := slog.NewRecord(time.Now(), slog.LevelInfo, "the log level was changed until the node restarts", 0)
	line.Add("from", l.name(ctx), "to", *change.Value)
	l.override.Store(&logLevels[i].level)
	_ = l.Handle(ctx, line) // at any level, because it explains a silent log
	return nil
}

// Before returns a Forwarder that changes the level itself, and passes everything else on. At that point, a change is authorized and
// audited like that of any other setting.
func (l *LogLevel) Before(next Forwarder) Forwarder { return levelForwarder{l, next} }

type levelForwarder struct {
	level *LogLevel
	next  Forwarder
}

func isLogger(r wire.IncrementalAlterConfigsRequestResources) bool {
	return kafka.ResourceType(r.ResourceType) == kafka.ResourceBrokerLogger
}

// Forward implements Forwarder.
func (f levelForwarder) Forward(ctx context.Context, caller controller.Caller, m wire.Message, version int16) (wire.Message, error) {
	request, alters := m.(*wire.IncrementalAlterConfigsRequest)
	if !alters || !slices.ContainsFunc(request.Resources, isLogger) {
		return f.next.Forward(ctx, caller, m, version)
	}
	times := make(map[string]int)
	for _, r := range request.Resources {
		if isLogger(r) {
			times[r.ResourceName]++
		}
	}
	// A resource that is named twice has not been authorized (see permitted), and the controller refuses it.
	isLocal := func(r wire.IncrementalAlterConfigsRequestResources) bool {
		return isLogger(r) && times[r.ResourceName] == 1
	}
	rest, response := *request, wire.NewIncrementalAlterConfigsResponse()
	rest.Resources = slices.DeleteFunc(slices.Clone(request.Resources), isLocal)
	if len(rest.Resources) > 0 {
		forwarded, err := f.next.Forward(ctx, caller, &rest, version)
		if err != nil {
			return nil, err
		}
		response = forwarded.(*wire.IncrementalAlterConfigsResponse)
	}
	for _, r := range request.Resources {
		if isLocal(r) {
			err := f.level.alter(ctx, r, request.ValidateOnly)
			response.Responses = append(response.Responses, wire.IncrementalAlterConfigsResponseResponses{
				ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: kafka.CodeOf(err), ErrorMessage: kafka.MessageOf(err),
			})
		}
	}
	return response, nil
}
