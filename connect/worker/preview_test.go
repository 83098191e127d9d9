package worker_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAPlanIsShownWithoutSecretsAndStartsNothing(t *testing.T) {
	t.Setenv("TOKEN", "hunter22")
	class := new(counter).class()
	class.Plan = func(_ context.Context, c connect.Config, limit int) ([]connect.Config, error) {
		token, _ := c.Lookup("token")
		switch limit {
		case 2:
			return nil, errors.New("no login with " + token)
		case 3:
			panic(token)
		}
		return []connect.Config{c.With("part", "all")}, nil
	}
	n := start(t, kafkatest.Start(t), withEnv(), class)
	for limit, want := range map[string]string{
		"1": `[{"config":{"part":"all"}}]`, "2": "no login with ${env:TOKEN}", "3": "panic: ${env:TOKEN}", "many": `"error_code":400`,
	} {
		_, got := n.call("PUT", "/connector-plugins/Counter/config/plan",
			`{"name":"n","connector.class":"Counter","limit":"1","token":"${env:TOKEN}","tasks.max":"`+limit+`"}`)
		if !strings.Contains(got, want) {
			t.Errorf("tasks.max=%s: %s; want %s", limit, got, want)
		}
	}
	if _, got := n.call("GET", "/connectors", ""); strings.TrimSpace(got) != "[]" {
		t.Errorf("the connectors are %s", got)
	}
}
