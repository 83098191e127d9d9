//go:build unix

package container

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/java/jaas"
	"github.com/millrace-io/millrace/server"
)

// logIn takes a login as USER:PASSWORD.
func logIn(t *testing.T, address, mechanism, login string) (*kadm.Client, error) {
	user, password, _ := strings.Cut(login, ":")
	module := jaas.Module{Class: "ScramLoginModule", Options: map[string]string{"username": user, "password": password}}
	if mechanism == "PLAIN" {
		module.Class = "PlainLoginModule"
	}
	client, err := dial.Open(t.Context(), dial.Properties{
		"bootstrap.servers": address, "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism, "sasl.jaas.config": module.Text(),
	})
	if err != nil {
		return nil, err
	}
	t.Cleanup(client.Close)
	return kadm.NewClient(client), nil
}

func TestBitnamisUsersFollowTheVariables(t *testing.T) {
	address := testrun.Address(t)
	b := newBox(t, "KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://%s KAFKA_CONNECTION_FAILED_AUTHENTICATION_DELAY_MS=0", address)
	for _, start := range []struct {
		users, passwords, accepted, refused string
		restarts                            bool
	}{
		{"ada,bob", `one,t"w=o]`, `ada:one bob:t"w=o]`, "bob:bitnami", false},
		{"ada", "one", "ada:one", `bob:t"w=o]`, true},
		{"ada", "new", "ada:new", "ada:one", true},
		{"ada,eve", "new,three", "ada:new eve:three", "", false},
	} {
		b.env += " KAFKA_CLIENT_USERS=" + start.users + " KAFKA_CLIENT_PASSWORDS=" + start.passwords
		await, stop := b.start()
		if said := await(lastLine); strings.Contains(said, "restarting the node") != start.restarts {
			t.Errorf("%+v printed:\n%s", start, said)
		}
		for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
			for login := range strings.FieldsSeq(start.accepted + " " + start.refused) {
				if _, err := logIn(t, address, mechanism, login); (err != nil) != (login == start.refused) {
					t.Errorf("%+v: %s with %s: %v", start, login, mechanism, err)
				}
			}
		}
		stop()
	}

	// Earlier releases wrote no such file, so their users cannot be told from those of kafka-configs.
	if err := os.Remove(filepath.Join(b.dir, "data", usersFile)); err != nil {
		t.Fatal(err)
	}
	b.env += " KAFKA_CLIENT_USERS=ada KAFKA_CLIENT_PASSWORDS=new"
	await, _ := b.start()
	wantText(t, await(lastLine), "until kafka-configs removes them: eve")
	for _, login := range []string{"ada:new", "eve:three"} {
		if _, err := logIn(t, address, "SCRAM-SHA-512", login); err != nil {
			t.Errorf("%s: %v", login, err)
		}
	}
}

func TestAStartBringsNoRevokedLoginBack(t *testing.T) {
	const mechanism = "SCRAM-SHA-512"
	address := testrun.Address(t)
	b := newBox(t, `KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://%s KAFKA_CONNECTION_FAILED_AUTHENTICATION_DELAY_MS=0
		KAFKA_CLIENT_USERS=ada,bob KAFKA_CLIENT_PASSWORDS=leaked,two`, address)
	await, stop := b.start()
	await(lastLine)
	client, err := logIn(t, address, mechanism, "ada:leaked")
	if err == nil {
		_, err = client.AlterUserSCRAMs(t.Context(), []kadm.DeleteSCRAM{{User: "bob", Mechanism: kadm.ScramSha512}},
			[]kadm.UpsertSCRAM{{User: "ada", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "good"}})
	}
	if err != nil {
		t.Fatal(err)
	}
	stop()
	acceptsOnly := func(event, accepted string) {
		await, stop := b.start()
		defer stop()
		wantText(t, await(lastLine), "password differs from the environment variables")
		for _, login := range []string{"ada:leaked", "ada:good", "ada:new", "bob:two"} {
			if _, err := logIn(t, address, mechanism, login); (err == nil) != (login == accepted) {
				t.Errorf("after %s, %s: %v", event, login, err)
			}
		}
	}
	acceptsOnly("a restart", "ada:good")
	if err := os.Remove(filepath.Join(b.dir, "data", usersFile)); err != nil {
		t.Fatal(err)
	}
	acceptsOnly("an upgrade", "ada:good")
	b.env += " KAFKA_CLIENT_PASSWORDS=new,two"
	acceptsOnly("a change of the variables", "ada:new")
}

func TestAControllerWithoutABrokerGetsAndLosesItsOnlyUser(t *testing.T) {
	b := newBox(t, `KAFKA_PROCESS_ROLES=controller KAFKA_NODE_ID=1 KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
		KAFKA_LISTENERS=CONTROLLER://%s KAFKA_CONTROLLER_QUORUM_VOTERS=1@%[1]s`, testrun.Address(t))
	await, stop := b.start()
	await(lastLine)
	stop()
	await, stop = (&box{t, b.dir, b.env + " KAFKA_CLIENT_USERS=ada KAFKA_CLIENT_PASSWORDS=one"}).start()
	await(lastLine)
	stop()
	await, _ = b.start()
	wantText(t, await(lastLine), "removed a SCRAM user")
}

func TestADirectoryThatAScriptFormattedGetsTheUsers(t *testing.T) {
	address := testrun.Address(t)
	b := newBox(t, "KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://%s KAFKA_CLIENT_USERS=ada KAFKA_CLIENT_PASSWORDS=one", address)
	if err := b.command(commandtest.NewOutput(), "configure", "--file", b.file()).Execute(); err != nil {
		t.Fatal(err)
	}
	cfg, err := server.LoadConfig(b.file())
	if err == nil {
		err = formatWith(cfg.FormatOptions(), "4L6g3nShT-eMCtK--X86sw", nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	await, _ := b.start()
	said := await(lastLine)
	if _, err := logIn(t, address, "SCRAM-SHA-512", "ada:one"); err != nil {
		t.Errorf("%v\n%s", err, said)
	}
}

func TestAnOutdatedFileOfSetupIsReported(t *testing.T) {
	b := newBox(t, "KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://%s KAFKA_CLIENT_USERS=ada KAFKA_CLIENT_PASSWORDS=first-secret", testrun.Address(t))
	if err := b.command(commandtest.NewOutput(), "configure", "--file", b.file()).Execute(); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(b.file())
	if err == nil {
		err = os.WriteFile(b.file(), append([]byte("# setup.sh has written this file\n"), text...), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	await, stop := b.launch(commandtest.NewOutput())
	if said := await(lastLine); strings.Contains(said, "outdated") {
		t.Errorf("with the same variables:\n%s", said)
	}
	stop()

	b.env += " KAFKA_CLIENT_PASSWORDS=second-secret KAFKA_CFG_NUM_PARTITIONS=7 KAFKA_LOG4J_ROOT_LOGLEVEL=ERROR"
	await, _ = b.launch(commandtest.NewOutput())
	said := await(lastLine)
	wantText(t, said, "the file is outdated", "plain.sasl.jaas.config", "num.partitions")
	if strings.Contains(said, "-secret") {
		t.Errorf("the log has a password:\n%s", said)
	}
}
