package console_test

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestClientsAndProfilesFollowTheRights(t *testing.T) {
	c := kafkatest.Start(t)
	writer := c.Client(kgo.ClientID("till"))
	for _, topic := range []string{"shop-1", "salaries"} {
		c.CreateTopic(topic, 1)
		if err := writer.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	file := filepath.Join(t.TempDir(), "rights")
	rights := "role.admin.users=root\nrole.admin.manage=*\nrole.ops.users=ada\nrole.ops.view=cluster, topic:shop-*\n"
	if err := os.WriteFile(file, []byte(rights), 0o600); err != nil {
		t.Fatal(err)
	}
	s := open(t, console.Config{Kafka: c.KafkaOpts(), Login: true, RightsFile: file, Profiles: true})
	as := func(user, path string) (int, string) {
		return s.send("GET", path, "", "Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user+":p")))
	}
	for _, user := range []string{"ada", "root"} { // the second gets what the cache has
		status, body := as(user, "/api/clients")
		if status != 200 || !strings.Contains(body, `"till"`) || !strings.Contains(body, "shop-1") || strings.Contains(body, "salaries") != (user == "root") {
			t.Errorf("%s: %d %s", user, status, body)
		}
	}
	const stacks = "/debug/pprof/goroutine?debug=1"
	for user, want := range map[string]int{"ada": 403, "root": 200} {
		if status, body := as(user, stacks); status != want {
			t.Errorf("profiles for %s: %d %.100s", user, status, body)
		}
	}
	if _, body := open(t, console.Config{Kafka: c.KafkaOpts()}).send("GET", stacks, ""); strings.Contains(body, "goroutine profile") {
		t.Error("a console inside another program gives out the profiles of that program")
	}
}
