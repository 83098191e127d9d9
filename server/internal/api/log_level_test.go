package api

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/server/internal/controller"
)

type inactiveController struct{}

func (inactiveController) Forward(_ context.Context, _ controller.Caller, m wire.Message, _ int16) (wire.Message, error) {
	return refuseIncrementalConfigs(m.(*wire.IncrementalAlterConfigsRequest), kafka.NotController, nil), nil
}

func TestChangingTheLogLevel(t *testing.T) {
	type resources = []wire.IncrementalAlterConfigsRequestResources
	change := func(node, logger, level string, operation int8) resources {
		return resources{{ResourceType: int8(kafka.ResourceBrokerLogger), ResourceName: node,
			Configs: []wire.IncrementalAlterConfigsRequestConfigs{{Name: logger, Value: &level, ConfigOperation: operation}}}}
	}
	debug, topic := change("1", "root", "DEBUG", 0), resources{{ResourceType: int8(kafka.ResourceTopic), ResourceName: "1"}}
	for name, c := range map[string]struct {
		resources
		validateOnly bool
		code         kafka.ErrorCode // of the last resource
		level        string
	}{
		"more":           {debug, false, kafka.None, "DEBUG"},
		"less":           {change("1", "root", "ERROR", 0), false, kafka.None, "ERROR"},
		"beside a topic": {append(topic, debug...), false, kafka.None, "DEBUG"},
		"validated":      {debug, true, kafka.None, "INFO"},
		"named twice":    {append(debug, debug...), false, kafka.NotController, "INFO"},
		"another node":   {change("2", "root", "DEBUG", 0), false, kafka.InvalidRequest, "INFO"},
		"another logger": {change("1", "kafka", "DEBUG", 0), false, kafka.InvalidConfig, "INFO"},
		"no such level":  {change("1", "root", "LOUD", 0), false, kafka.InvalidConfig, "INFO"},
		"deleted":        {change("1", "root", "DEBUG", 1), false, kafka.InvalidRequest, "INFO"},
	} {
		var out strings.Builder
		level := NewLogLevel(slog.New(slog.NewTextHandler(&out, nil)), 1)
		log := slog.New(level).With("listener", "A").WithGroup("g")
		request := &wire.IncrementalAlterConfigsRequest{Resources: c.resources, ValidateOnly: c.validateOnly}
		response, err := level.Before(inactiveController{}).Forward(t.Context(), controller.Caller{}, request, 1)
		if err != nil {
			t.Fatal(err)
		}
		results := response.(*wire.IncrementalAlterConfigsResponse).Responses
		if got := level.name(t.Context()); got != c.level || results[len(c.resources)-1].ErrorCode != c.code {
			t.Errorf("%s: the level is %s, after %+v", name, got, results)
		}
		log.Debug("detail")
		log.Warn("trouble")
		log.InfoContext(httpserver.Auditing(t.Context()), "audited")
		lines := map[string]bool{"detail": c.level == "DEBUG", "trouble": c.level != "ERROR", "audited": true, "from=INFO": c.level != "INFO"}
		for text, want := range lines {
			if strings.Contains(out.String(), text) != want {
				t.Errorf("%s: want %q in the log: %v\n%s", name, text, want, &out)
			}
		}
	}
}
