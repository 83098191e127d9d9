//go:build unix

package cli_test

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/kafkatest"
)

// storedConnectors returns the URL of a worker that has these connectors. A space separates their settings.
func storedConnectors(t *testing.T, connectors map[string]string) string {
	worker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("the worker got %s %s", r.Method, r.URL)
		}
		switch name, isOne := strings.CutPrefix(r.URL.Path, "/connectors/"); {
		case isOne:
			props := map[string]string{"name": name}
			for setting := range strings.FieldsSeq(connectors[name]) {
				key, value, _ := strings.Cut(setting, "=")
				props[key] = value
			}
			json.NewEncoder(w).Encode(map[string]map[string]string{"config": props})
		case r.URL.Path == "/connectors":
			json.NewEncoder(w).Encode(slices.Collect(maps.Keys(connectors)))
		default:
			json.NewEncoder(w).Encode(map[string]string{"version": "4.4.0", "commit": "millrace"})
		}
	}))
	t.Cleanup(worker.Close)
	return worker.URL
}

func TestAssessUpgradeValidatesStoredConnectors(t *testing.T) {
	t.Parallel()
	s, dir := newShell(t), t.TempDir()
	write := func(name, text string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	secrets := write("db.properties", "password=swordfish\nhost="+dir+"/absent\n")
	file := write("worker.properties", "bootstrap.servers="+s.cluster.Addrs()[0]+"\noffset.storage.file.filename="+dir+"/offsets\n"+
		"key.converter=StringConverter\nvalue.converter=StringConverter\nconfig.providers=file\nconfig.providers.file.class=FileConfigProvider\n")
	const sink = "connector.class=HttpSinkConnector topics=t http.api.url=http://127.0.0.1:1/ "
	const mask = "transforms.m.type=MaskField$Value transforms.m.fields=ssn transforms.u.type=ExtractNewRecordState json.decimal.format=BASE64 "
	url := storedConnectors(t, map[string]string{
		"decimals": sink, "broken": sink + "json.decimal.format=BASE64 tasks.max=none", "own": "connector.class=example.OwnSink topics=t",
		"masked": sink + mask + "transforms=m,u", "unwrapped": sink + mask + "transforms=u,m",
		"halves": sink + "json.decimal.format=BASE64 transforms=x transforms.x.type=Sql transforms.x.where=qty/2>1",
		"cdc": "connector.class=io.debezium.connector.postgresql.PostgresConnector plugin.name=pgoutput topic.prefix=p database.dbname=d " +
			"database.user=u database.hostname=${file:" + secrets + ":host} database.password=${file:" + secrets + ":password}",
	})
	out := s.ends(1, "assess --upgrade --connect "+url+" "+file, `^Not ready to upgrade: 1 blocker`, `blocker +connectors +broken: It would not start`,
		`change +connectors +decimals: The sink will send decimals`, `change +connectors +masked: If its records are change events`,
		`change +connectors +cdc: This release would refuse it`, `unknown +connectors +own: Not validated`, `unwrapped:\s+This\s+release\s+accepts`,
		`manual +sql +halves: transforms.x.where: qty/2`)
	if strings.Contains(out, "swordfish") {
		t.Errorf("assess printed %s", out)
	}
	if files, _ := os.ReadDir(dir); len(files) != 2 {
		t.Errorf("assess has left the files %v", files)
	}
	s.ends(0, "assess --upgrade --connect "+url, `^Ready to upgrade, as far as it was checked`, `decimals: The sink will`, `Not\s+validated.\s+Run`)
	s.ends(2, "assess --upgrade "+file, "needs --connect")
}

func TestAssessUpgradeNamesACLsAndShareGroups(t *testing.T) {
	t.Parallel()
	s := newShell(t, authorized, kafkatest.Property("allow.everyone.if.no.acl.found", "true"))
	s.cluster.CreateTopic("jobs", 1)
	s.says("Added", "acl deny clerk read topic:payroll --host 10.0.0.0/8")
	s.says("Added", "acl deny clerk read topic:orders --host 10.0.0.1")
	s.run("", "config", "set", "group", "limited", "share.delivery.count.limit=5")
	for _, group := range []string{"limited", "plain"} {
		worker := s.cluster.Client(kgo.ShareGroup(group), kgo.ConsumeTopics("jobs"))
		go worker.PollFetches(t.Context())
	}
	s.comesToSay(`(?s)limited( and|,) plain: The group will skip aborted`, "assess --upgrade")
	s.comesToSay(`change +groups +plain: The group will retry`, "assess --upgrade")
	s.comesToSay(`change +acls +[^\n]*payroll[^\n]*10.0.0.0/8`, "assess --upgrade")
	if out := s.run("", "assess", "--upgrade"); strings.Contains(out, "orders") {
		t.Errorf("assess printed %s", out)
	}
}
