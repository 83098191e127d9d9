package capture

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/connect"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// finding is a line of doctor.
type finding struct{ Code, Subject, Text, Advice string }

// ownRig has a server of its own, with a connector that has copied the table a.
func ownRig(t *testing.T) rig {
	testrun.Needs(t, "the default servers", os.Getenv("POSTGRES_URL") == "") // the test changes its server
	t.Parallel()
	c := startCluster(t)
	r := rig{newDatabase(t, connect.StartPostgres(t)), c, c.worker()}
	r.fill("a", "int PRIMARY KEY", 10)
	r.put()
	r.drain()
	return r
}

// findings returns what doctor says about the rig's connector.
func (r rig) findings() (all []finding) {
	out, _, _ := node.Run(r.t, "", "doctor", "--output", "json", "-b", r.c.Addr) // it exits with 1 for an error
	for line := range strings.Lines(out) {
		var f finding
		check(r.t, json.Unmarshal([]byte(line), &f))
		if f.Subject == "connector/"+r.name() {
			all = append(all, f)
		}
	}
	return all
}

// awaitFinding waits until the connector has just one finding, with a code, or with "" until it has none.
func (r rig) awaitFinding(code string) (f finding) {
	r.t.Helper()
	var all []finding
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(3 * time.Second) {
		switch all = r.findings(); {
		case len(all) == 0 && code == "":
			return f
		case len(all) == 1 && all[0].Code == code:
			return all[0]
		}
	}
	r.t.Fatalf("doctor has %+v, want %q", all, code)
	return f
}

// explain runs the command of a remedy.
func (r rig) explain(f finding) string {
	r.t.Helper()
	_, command, _ := strings.Cut(f.Advice, "`")
	command, _, _ = strings.Cut(command, "`")
	out, stderr, err := node.Run(r.t, "", append(strings.Fields(command)[1:], "--url", r.w.URL())...)
	if err != nil {
		r.t.Fatalf("%s: %v: %s", command, err, stderr)
	}
	return out
}

func TestAStreamThatDeliversNothingIsAFinding(t *testing.T) {
	r := ownRig(t)
	sender := int(r.number("SELECT active_pid FROM pg_replication_slots WHERE slot_name = $1", r.name()))
	idle := rig{newDatabase(t, r.url), r.c, r.w}
	idle.fill("a", "int PRIMARY KEY", 10)
	idle.put()
	idle.drain()
	check(t, syscall.Kill(sender, syscall.SIGSTOP))
	resume := func() { _ = syscall.Kill(sender, syscall.SIGCONT) }
	defer resume()
	r.exec("UPDATE a SET v = DEFAULT")
	f := r.awaitFinding("connector.stalled")
	if out := r.explain(f); !strings.Contains(f.Text, "the database, whose log is") || strings.Contains(out, " 0s behind") {
		t.Errorf("the finding says %q, and explain:\n%s", f.Text, out)
	}
	if all, retried := idle.findings(), idle.call("GET", "/status"); len(all) > 0 || strings.Contains(retried, "retrying") {
		t.Errorf("the connector of an idle database has %+v: %s", all, retried)
	}
	resume()
	r.awaitFinding("")
	r.drain()
	r.mirrors("a")
}

func TestASlotThatIsNearlyLostIsAFinding(t *testing.T) {
	r := ownRig(t)
	r.stop()
	reset := r.alterSystem("max_slot_wal_keep_size", "96MB")
	for range 5 {
		r.exec("UPDATE a SET v = DEFAULT")
		r.exec("SELECT pg_switch_wal()")
	}
	f := r.awaitFinding("capture.slot_at_risk")
	if out := r.explain(f); !strings.Contains(out, "The server invalidates it after") {
		t.Errorf("explain says:\n%s", out)
	}
	answer, err := http.Get(r.w.URL() + "/findings")
	check(t, err)
	defer answer.Body.Close()
	if own, _ := io.ReadAll(answer.Body); !strings.Contains(string(own), f.Code) {
		t.Errorf("the worker has %s", own)
	}
	reset()
	r.awaitFinding("")
}

// The finding has a delay of ten minutes, so only a long run waits for doctor. It also fills the slot to the default limit.
func TestASlotThatGrowsIsAFinding(t *testing.T) {
	r, segments := ownRig(t), 3
	if testrun.Long() {
		segments = 300
	} else {
		r.put("slot.retained.warning.bytes=30000000")
	}
	r.stop()
	for range segments {
		r.exec("UPDATE a SET v = DEFAULT")
		r.exec("SELECT pg_switch_wal()")
	}
	const keeps = `:\[[^]]*The slot \w+ keeps`
	r.says("findings" + keeps)
	if testrun.Long() {
		time.Sleep(9 * time.Minute)
		if out := r.explain(r.awaitFinding("capture.slot_grows")); !strings.Contains(out, "It is stopped") {
			t.Errorf("explain says:\n%s", out)
		}
	}
	r.call("PUT", "/resume")
	r.w.Until("the slot to move", func() bool {
		r.exec("UPDATE a SET v = DEFAULT; CHECKPOINT")
		return r.number("SELECT (pg_current_wal_lsn() - restart_lsn)::bigint FROM pg_replication_slots WHERE slot_name = $1", r.name()) < 10e6
	})
	r.says("progress" + keeps)
	r.awaitFinding("")
	r.drain()
	r.mirrors("a")
}
