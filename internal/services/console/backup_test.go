package console_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestBackupIsShownWithinTheRights(t *testing.T) {
	t.Parallel()
	cluster, dir := kafkatest.Start(t), t.TempDir()
	at := func(location string) *guardedSite {
		return openGuarded(t, console.Config{Kafka: cluster.KafkaOpts(), Backup: location}, "role.shop.users=ada\nrole.shop.view=topic:shop-*\n")
	}
	writePoint := func() {
		to, err := store.Open(dir)
		if err == nil {
			err = backup.Run(t.Context(), backup.Options{Client: cluster.KafkaOpts(), Store: to, Once: true,
				Topics: []string{"shop-.*", "bank"}, Exclude: []string{"shop-logs"}})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	s := at(dir)
	s.by("admin", "GET /api/backup", "", 200, `"configured":true`, `"newest":null`)
	for _, name := range []string{"shop-kept", "shop-gone", "shop-again", "shop-logs", "bank"} {
		cluster.CreateTopic(name, 1)
	}
	s.by("admin", "POST /api/topics/shop-kept/records", `{"value": "v"}`, 200)
	writePoint()
	s.by("admin", "DELETE /api/topics/shop-gone", "", 200)
	s.by("admin", "DELETE /api/topics/bank", "", 200)
	writePoint()
	s.by("admin", "DELETE /api/topics/shop-again", "", 200)
	cluster.CreateTopic("shop-again", 1)

	s = at(dir)
	s.by("admin", "GET /api/backup", "", 200, `"name":"bank"`, "--topics names bank", `"kind":"exact"`, `"damaged":false`)
	got := s.by("ada", "GET /api/backup", "", 200, `"name":"shop-gone"`, `"warned":true`, `"details":null`)
	if strings.Contains(got, "bank") {
		t.Errorf("a user without a right on bank sees %s", got)
	}
	s.by("ada", "GET /api/topics/shop-kept/backup", "", 200, `"kind":"exact"`)
	s.by("ada", "GET /api/topics/shop-logs/backup", "", 200, `"point":null`)
	s.by("ada", "GET /api/topics/shop-again/backup", "", 200, `"point":null`)

	if err := os.RemoveAll(filepath.Join(dir, "packs")); err != nil {
		t.Fatal(err)
	}
	at(dir).by("ada", "GET /api/backup", "", 200, `"damaged":true`)
	at("").by("ada", "GET /api/backup", "", 200, `"configured":false`)
	at("ftp://backup").by("admin", "GET /api/backup", "", 502, "cannot be at ftp://")
	at("ftp://backup").by("ada", "GET /api/backup", "", 502, `"The backup cannot be read."`)
	other := console.Config{Kafka: kafkatest.Start(t).KafkaOpts(), Backup: dir}
	openGuarded(t, other, "").by("admin", "GET /api/backup", "", 502, "another cluster")
}
