package worker_test

import (
	"slices"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/plugin"
	"github.com/millrace-io/millrace/connect/worker"
)

func TestASourceThatEndsNoTransactionIsNotLeftToEndThem(t *testing.T) {
	own := connect.Source{Class: "com.example.Own"}
	classes, err := plugin.NewSet(append(worker.Builtin(nil), own)...)
	if err != nil {
		t.Fatal(err)
	}
	for _, source := range classes.Sources {
		for _, c := range []struct {
			boundary             string
			exactlyOnce, refused bool
		}{{"Connector", true, source.Class != own.Class}, {"connector", false, false}, {"interval", true, false}} {
			props := map[string]string{"connector.class": source.Class, "transaction.boundary": c.boundary} // no name, so no probe
			infos, err := classes.Validate(t.Context(), props, plugin.Rules{ExactlyOnce: c.exactlyOnce})
			refused := slices.ContainsFunc(infos.Configs, func(i plugin.Info) bool {
				return i.Value.Name == "transaction.boundary" && len(i.Value.Errors) > 0
			})
			if err != nil || refused != c.refused {
				t.Errorf("%s, %+v: refused is %t; %v", source.Class, c, refused, err)
			}
		}
	}
}
