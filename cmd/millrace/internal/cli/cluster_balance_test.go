package cli_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func (s *shell) matches(got, pattern string) {
	s.t.Helper()
	if !regexp.MustCompile(pattern).MatchString(got) {
		s.t.Errorf("printed\n%s\nwant %s", got, pattern)
	}
}

// lopsided returns three brokers that do not balance by themselves, of which the third is empty.
func lopsided(t *testing.T) *shell {
	t.Parallel()
	s := newShell(t, kafkatest.Brokers(3), kafkatest.Property("balance.mode", "off"))
	s.run("", "topic", "create", "t", "--assignment", strings.Repeat("1:2,", 11)+"1:2")
	s.agree()
	s.run("one\ntwo\n", "produce", "t")
	plan := s.run("", "cluster", "balance", "--plan")
	testrun.Needs(t, "free disk space", !strings.Contains(plan, "no disk that could take"))
	return s
}

func TestAPlanIsShownWrittenAndCarriedOut(t *testing.T) {
	s := lopsided(t)
	s.fails(2, "--mode and --plan do not go together", "", "cluster", "balance", "--mode", "even", "--plan")
	s.fails(2, "it is off, needed or even", "", "cluster", "balance", "--mode", "on")
	s.fails(2, "--throttle needs --execute", "", "cluster", "balance", "--throttle", "1m")
	s.fails(1, "--without names broker 7", "", "cluster", "balance", "--without", "7")
	s.fails(1, "12 of its partitions have up to 2 replicas", "", "cluster", "balance", "--without", "1,2")

	file := filepath.Join(t.TempDir(), "plan.json")
	s.matches(s.run("", "cluster", "balance", "--moves", "--file", file), `(?s)\n +1 +- +150 → 100 %.*\n +3 +- +0 → 100 %.*t-\d+ +1,2 .*To move: 8 replicas`)
	if text, err := os.ReadFile(file); err != nil || !strings.HasPrefix(string(text), `{"version":1,"partitions":[{"topic":"t"`) {
		t.Errorf("the file has %s: %v", text, err)
	}
	type plan struct {
		Brokers []struct{ Before, After map[string]float64 }
		Moves   []struct{ To []int32 }
	}
	if p := decode[plan](t, s.run("", "cluster", "balance", "--plan", "-o", "json"))[0]; len(p.Moves) < 8 || p.Brokers[2].After["replicas"] != 1 {
		t.Errorf("as JSON: %+v", p)
	}

	s.matches(s.run("", "cluster", "balance", "--execute"), `Reassigned \d+ partitions`)
	s.until(`(?s)\n +3 +- +100 → 100 %.*Nothing to move`, "cluster", "balance", "--plan")
	s.until(`t are:\n$`, "kafka-configs", "--describe", "--topic", "t") // no throttle is left
	s.agree()
	s.run("", "cluster", "balance", "--execute", "--without", "1", "--throttle", "off")
	s.until(`\n +1 +broker,controller +up .* 0 +0\n`, "cluster", "status")
	s.is(s.run("", "consume", "t"), "one\ntwo\n")
}

func TestDrainAndMode(t *testing.T) {
	testrun.NeedsWhole(t)
	s := lopsided(t)
	s.is(s.run("", "cluster", "balance"), "Balancing is off; only brokers that drain are emptied. Nothing moves.\n")
	s.until(`note +balance +balancing is off[^$]*--mode needed`, "doctor")
	s.fails(1, "the cluster has no broker 7", "", "cluster", "drain", "7")
	s.tells(0, "cluster drain 1 --dry-run", "Would drain broker 1")
	s.tells(0, "cluster balance --execute --without 1 --dry-run", "To move")
	s.agree()
	s.fails(1, "broker 1 does not drain", "", "cluster", "drain", "1", "--cancel")

	code, out, stderr := s.try("", "cluster", "drain", "1")
	if s.matches(out, `^Broker 1 drains: 12 replicas .*\nBroker 1 is empty. Stop it, and then: .* unregister .* --id 1\nNode 1 also votes`); code != 0 {
		t.Fatalf("code %d: %s", code, stderr)
	}
	s.matches(stderr, `^Node 1 is one of only 3 voters: .* process.roles=controller`)
	s.agree()
	s.until(`BALANCER\n +1 +broker,controller +up .* 0 +drained\n +2 .* -\n`, "cluster", "status")
	s.matches(s.run("", "cluster", "status", "-o", "json"), `"replicas": ?0,\s*"activity": ?"drained"`)
	s.fails(1, "12 of its partitions have up to 2 replicas, and the brokers that would remain are 1", "", "cluster", "drain", "2")

	s.matches(s.run("", "cluster", "balance", "--mode", "needed"), `^Balancing is on \(needed\)`)
	s.says("would no longer drain", "cluster drain 1 --cancel --dry-run")
	s.is(s.run("", "cluster", "drain", "1", "--cancel"), "Broker 1 no longer drains. It gets its share again.\n")
	s.until(`\n +1 +broker,controller +up .* 8\n`, "cluster", "status")
	s.is(s.run("", "consume", "t"), "one\ntwo\n")
}

func TestRollRefuses(t *testing.T) {
	testrun.NeedsWhole(t)
	s := lopsided(t)
	s.run("", "topic", "create", "single", "--assignment", "2")
	s.agree()
	roll := func(want int, pattern string, args ...string) {
		t.Helper()
		code, stdout, stderr := millrace(t, append([]string{"cluster", "roll", "-b", s.cluster.Addrs()[0]}, args...)...)
		if s.matches(stdout+stderr, pattern); code != want {
			t.Errorf("%v: code %d, want %d", args, code, want)
		}
	}
	roll(2, "neither {host} nor {id}", "--", "true")
	roll(2, "a time in the past", "--since", "1h", "--", "true", "{id}")
	roll(1, "single-0 has its only replica on broker 2\n.*--allow-offline", "--", "false", "{id}")
	roll(0, `^(broker \d  echo 127.0.0.1 \d\n){3}$`, "--allow-offline", "--dry-run", "--", "echo", "{host}", "{id}")
	roll(0, `^(broker \d  is skipped.*\n){3}$`, "--since", "-1h", "--", "false", "{id}")
	roll(1, `the command for broker \d failed: exit status 1\n.*with --since 20`, "--allow-offline", "--since", "now", "--", "false", "{id}")
	roll(1, `still waits for .* after 1s: it has not restarted`, "--allow-offline", "--timeout", "1s", "--", "true", "{id}")
}

func TestAMoveUnderWayIsShownAndIsNoFault(t *testing.T) {
	testrun.NeedsWhole(t)
	s := lopsided(t)
	s.run(strings.Repeat(strings.Repeat("x", 100_000)+"\n", 80), "produce", "t", "--partition", "0")
	file := filepath.Join(t.TempDir(), "plan.json")
	if err := os.WriteFile(file, []byte(`{"partitions":[{"topic":"t","partition":0,"replicas":[1,3]}]}`), 0o644); err != nil {
		t.Fatal(err)
	}
	s.run("", "kafka-reassign-partitions", "--execute", "--reassignment-json-file", file, "--throttle", "1000")
	s.until(`1 replica on the way[^$]*\nt-0 +2 +3 `, "cluster", "balance")
	s.until(`Under-replicated  0`, "cluster", "status")
	s.until(`ok +partitions`, "doctor")
	s.fails(1, "other reassignments are under way", "", "cluster", "balance", "--execute")
}
