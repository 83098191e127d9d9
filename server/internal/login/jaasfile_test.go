package login

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/java/jaas"
)

func TestModulesOfAJAASFile(t *testing.T) {
	const class = "org.apache.kafka.common.security.plain.PlainLoginModule"
	module := func(user string) jaas.Module {
		return jaas.Module{Class: class, Options: map[string]string{"user_" + user: `"\`}}
	}
	file := jaas.File{Sections: map[string][]jaas.Module{"KafkaServer": {{Class: "org.example.Ldap"}, module("all")}, "inner.KafkaServer": {module("inner")}}}
	var log bytes.Buffer
	for _, c := range []struct{ listener, key, user string }{
		{"OUTER", "", "all"}, {"INNER", "", "inner"}, {"INNER", jaasKey, "set"}, {"INNER", "plain." + jaasKey, "set"},
	} {
		get := settings(map[string]string{enabledKey: plain, c.key: module("set").Text()})
		s, err := NewSASL(WithFile(get, c.listener, file, slog.New(slog.NewTextHandler(&log, nil))), nil)
		if err != nil {
			t.Fatal(err)
		}
		if users, _ := s.passwords(); fmt.Sprint(users) != "map["+c.user+`:"\]` {
			t.Errorf("%v: %v", c, users)
		}
	}
	if !strings.Contains(log.String(), "org.example.Ldap") {
		t.Errorf("log %q", &log)
	}
}
