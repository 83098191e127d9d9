package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"go.yaml.in/yaml/v3"
)

// testContainerd starts the image from the registry and then from the archive, on the same volume.
func testContainerd(t *testing.T, dist, repository string) {
	cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "--pid", "--kill-child", "--mount-proc",
		"sh", must(filepath.Abs("testdata/containerd.sh")),
		filepath.Join(dist, "millrace-1.4.0.oci.tar"), repository+":1.4.0", registryLogin.Username+":"+registryLogin.Password)
	cmd.Dir = t.TempDir()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	wantText(t, "the output", string(out), "user: 10001\n", "millrace v1.4.0 ", "kept: millrace:x:10001: root:x:0:\n")
}

// kafkaImageScript runs a script of testdata on the archive that RELEASE_KAFKA_IMAGE names, in namespaces of its own. It needs root,
// and containerd, ctr, runc and ip in PATH.
func kafkaImageScript(t *testing.T, dir, script string, args ...string) string {
	archive := needsVariable(t, "RELEASE_KAFKA_IMAGE")
	cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "--net", "--pid", "--kill-child", "--mount-proc",
		"bash", must(filepath.Abs("testdata/"+script)), must(filepath.Abs(archive)))
	cmd.Args, cmd.Dir = append(cmd.Args, args...), dir
	out, err := cmd.CombinedOutput()
	if t.Logf("\n%s", out); err != nil {
		t.Fatal(err)
	}
	return string(out)
}

// composeServices returns the variables and the health check of each service in deploy/compose, as files.
func composeServices(t *testing.T) (files []entry) {
	for _, name := range must(filepath.Glob("../deploy/compose/*.yaml")) {
		var compose struct {
			Services map[string]struct {
				Environment map[string]string
				Healthcheck struct{ Test string }
			}
		}
		if err := yaml.Unmarshal(must(os.ReadFile(name)), &compose); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for service, s := range compose.Services {
			var env []byte
			for variable, value := range s.Environment {
				env = fmt.Appendf(env, "%s=%s\n", variable, value)
			}
			files = append(files, entry{name: service + ".env", data: env}, entry{name: service + ".health", data: []byte(s.Healthcheck.Test)})
		}
	}
	return files
}

func TestTheKafkaImageUnderContainerd(t *testing.T) {
	for _, part := range []string{
		"one_node", "ci_service", "start_scripts", "separate_roles", "three_nodes", "testcontainers", "siblings", "logins",
	} {
		t.Run(part, func(t *testing.T) {
			dir := t.TempDir()
			if err := writeFiles(dir, composeServices(t)); err != nil {
				t.Fatal(err)
			}
			wantText(t, "the output", kafkaImageScript(t, dir, "kafka-image.sh", part), "ok: "+part)
		})
	}
}

// TestFirstRecord measures. RELEASE_KAFKA_JARS is a directory with the jars of Apache Kafka's broker.
func TestFirstRecord(t *testing.T) {
	jars := needsVariable(t, "RELEASE_KAFKA_JARS")
	wantText(t, "the output", kafkaImageScript(t, t.TempDir(), "first-record.sh", jars), "median of millrace: ", "median of kafka: ")
}
