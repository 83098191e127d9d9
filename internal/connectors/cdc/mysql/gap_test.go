package mysql

import (
	"crypto/tls"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

func TestWhetherALogGoesOnFromAPosition(t *testing.T) {
	set := func(text string) binlog.GTIDSet {
		return sure(binlog.ParseGTIDSet(strings.ReplaceAll(text, "U", sourceUUID)))
	}
	var p position
	var h logHistory
	events := map[string]func(){
		"no-gtids": func() { h.server.gtids = false },
		"unnamed":  func() { p.Log = fileID{} },
		"purge":    func() { h.files, h.head, h.purged = h.files[1:], fileID{}, set("U:1-10") },
		"unread":   func() { h.purged = set("U:1-11") },
		"reset":    func() { h.head.Created++ },
		"unlogged": func() { p.Log.Interrupted = true },
		"cut":      func() { h.files[0].Offset-- },
		"failover": func() { h.server.id, h.head.Server = 2, 2 },
		"behind":   func() { h.executed = set("U:1-9") },
		"partial":  func() { p.Partial = []partialTransaction{{sourceUUID + ":21", 1}} },
		"mariadb": func() {
			h.server.mariaDB, p.gtids, h.latest = true, new(set("0-1-10")), []binlog.GTID{{Server: 1, Number: 10}, {Server: 2, Number: 20}}
		},
		"diverged": func() { h.latest[0].Number-- },
		"demoted":  func() { p.Applied, h.applied = h.replication().Applied, []binlog.GTID{{Server: 3, Number: 15}} },
		"noted":    func() { p.Applied = h.replication().Applied },
		"foreign":  func() { p.Applied = nil },
		"passed":   func() { p.gtids = new(set("0-2-20")) },
		"logging":  func() { h.server.variables = map[string]string{"log_slave_updates": "ON"} },
		"backup":   func() { h.latest, h.applied = nil, []binlog.GTID{{Server: 1, Number: 11}} },
		"own-only": func() { p.replication = h.replication() },
		"no-set":   func() { h.server.gtids, p.gtids = false, nil },
		"source":   func() { h.traces = append(h.traces, fmt.Sprint("s.1:", len(h.traces))) },
		"restart":  func() { h.traces = nil },
		"level":    func() { h.applied[0].Number-- },
	}
	for story, want := range map[string]string{
		"":                          "",
		"behind":                    "",
		"purge":                     "",
		"failover":                  "",
		"no-gtids":                  "",
		"no-gtids unnamed":          "",
		"mariadb failover":          "",
		"unlogged failover":         "",
		"unlogged":                  "without log_bin",
		"purge unread":              "purged the log",
		"reset":                     "not the one that was read",
		"cut":                       "not the one that was read",
		"failover behind":           "lacks",
		"failover partial":          "lacks",
		"mariadb failover diverged": "lacks",
		"no-gtids purge":            "purged that file",
		"no-gtids failover":         "needs GTIDs",
		"no-gtids unnamed cut":      "does not have that position",

		"mariadb demoted":                       "without log_slave_updates",
		"mariadb demoted passed":                "without log_slave_updates",
		"mariadb demoted failover":              "without log_slave_updates",
		"mariadb demoted passed failover":       "",
		"mariadb demoted noted":                 "",
		"mariadb demoted foreign":               "",
		"mariadb demoted logging":               "",
		"mariadb failover logging backup":       "from a backup",
		"mariadb failover logging backup level": "",

		"mariadb own-only demoted logging":          "without log_slave_updates",
		"mariadb own-only demoted noted logging":    "",
		"mariadb own-only demoted logging failover": "",
		"no-set own-only source":                    "has been a replica",
		"no-set source own-only source logging":     "has been a replica",
		"no-set source own-only":                    "",
		"no-set source own-only restart":            "",
		"no-set logging own-only source":            "",
	} {
		p = position{at: binlog.Position{File: "b.5", Offset: 900}, gtids: new(set("U:1-10"))}
		p.Log = fileID{Name: "b.5", Created: 77, Server: 1}
		h = logHistory{server: server{id: 1, gtids: true}, files: []binlog.Position{p.at, {File: "b.6", Offset: 200}}, head: p.Log}
		h.executed = set("U:1-20")
		for name := range strings.FieldsSeq(story) {
			events[name]()
		}
		if got, behind := h.missing(&p); !strings.Contains(got, want) || want == "" && got != "" || behind != (want == "lacks") {
			t.Errorf("%s: got %q (behind: %t), want %q", story, got, behind, want)
		}
	}
}

func TestTheChoiceOfAServer(t *testing.T) {
	for servers, want := range map[string]string{
		"replica primary":               "primary",
		"down replica":                  "replica",
		"primary-purged replica":        "replica",
		"replica primary-behind":        "primary-behind",
		"replica-behind primary-purged": "primary-purged",
		"replica-purged":                "replica-purged",
		"replica-behind":                "",
		"down replica-purged":           "",
		"down":                          "",
	} {
		var found []*candidate
		var failures []error
		for name := range strings.FieldsSeq(servers) {
			if role, lack, _ := strings.Cut(name, "-"); role == "down" {
				failures = append(failures, io.EOF)
			} else {
				found = append(found, &candidate{link: &link{host: name}, replica: role == "replica", missing: lack, behind: lack == "behind"})
			}
		}
		c, err := best(found, failures)
		if err == nil && c.link.host != want || err != nil && (want != "" || new(task).RetryPolicy(err) == capture.GiveUp) {
			t.Errorf("%s: got %+v and %v, want %q", servers, c, err, want)
		}
	}
}

func TestAServerThatBeginsToReplicateWithoutLoggingEndsTheSession(t *testing.T) {
	for _, c := range []struct {
		logs          string
		running, ends bool
	}{{"OFF", true, true}, {"OFF", false, false}, {"ON", true, false}} {
		var s logEndReader
		var p position
		own := newServer(map[string]string{"log_slave_updates": c.logs})
		s.checkLog(own, []channel{{running: c.running}})
		s.checkLog(own, nil) // it is the primary again
		if err := s.reasonToLeave(&p); temporary(err) != c.ends || p.Log.Interrupted != c.ends {
			t.Errorf("%+v: got %v and %+v", c, err, p.Log)
		}
	}
}

func TestAHandshakeThatTheServerGivesUpIsTriedAgain(t *testing.T) {
	if !temporary(fmt.Errorf("connecting: %w", tls.RecordHeaderError{})) || temporary(&tls.CertificateVerificationError{}) {
		t.Error("only an answer in plain text is temporary")
	}
}
