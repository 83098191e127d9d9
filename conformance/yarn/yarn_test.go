package yarn

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/conformance/maven"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

var (
	//go:embed pom.xml
	pom []byte
	//go:embed Master.java
	master []byte
)

// service is a Yarnfile, as far as those of deploy/yarn go. The names are those of the YARN Service API.
type service struct {
	Name          string        `json:"name"`
	Version       string        `json:"version"`
	Description   string        `json:"description"`
	Artifact      *artifact     `json:"artifact,omitempty"`
	Configuration configuration `json:"configuration"`
	Components    []component   `json:"components"`
}

type artifact struct {
	ID   string `json:"id"`
	Type string `json:"type"`
}

type configuration struct {
	Properties map[string]string `json:"properties,omitempty"`
	Files      []configFile      `json:"files,omitempty"`
}

type configFile struct {
	Type       string            `json:"type"`
	Dest       string            `json:"dest_file"`
	Properties map[string]string `json:"properties"`
}

type component struct {
	Name       string    `json:"name"`
	Containers int       `json:"number_of_containers"`
	Artifact   *artifact `json:"artifact,omitempty"`
	Command    string    `json:"launch_command"`
	Resource   struct {
		CPUs   int    `json:"cpus"`
		Memory string `json:"memory"`
	} `json:"resource"`
	Restart   string `json:"restart_policy"`
	Placement struct {
		Constraints []struct {
			Type   string   `json:"type"`
			Scope  string   `json:"scope"`
			Target []string `json:"target_tags"`
		} `json:"constraints"`
	} `json:"placement_policy"`
	Readiness struct {
		Type       string            `json:"type"`
		Properties map[string]string `json:"properties"`
	} `json:"readiness_check"`
	Configuration configuration `json:"configuration"`
}

func read(t *testing.T, name string) *service {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "deploy", "yarn", name))
	if err != nil {
		t.Fatal(err)
	}
	s := new(service)
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(s); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return s
}

// TestYarnfiles: the files have what YARN Services demand of them, and keep the containers of a component on hosts of their own.
func TestYarnfiles(t *testing.T) {
	for _, name := range []string{"millrace.json", "connect.json"} {
		s := read(t, name)
		if s.Name == "" || s.Version == "" {
			t.Errorf("%s has no name or no version", name)
		}
		for _, c := range s.Components {
			a := c.Artifact
			if a == nil {
				a = s.Artifact
			}
			memory, err := strconv.Atoi(c.Resource.Memory)
			if a == nil || a.Type != "TARBALL" || c.Name == s.Name || strings.ContainsAny(s.Name+c.Name, "_.") || err != nil || memory <= 0 || c.Restart != "ALWAYS" {
				t.Errorf("%s: the component %s is refused, or not restarted", name, c.Name)
			}
			if len(c.Placement.Constraints) != 1 || c.Placement.Constraints[0].Type != "ANTI_AFFINITY" || c.Placement.Constraints[0].Scope != "NODE" || !slices.Contains(c.Placement.Constraints[0].Target, c.Name) {
				t.Errorf("%s: containers of %s may share a host", name, c.Name)
			}
			if c.Readiness.Type != "HTTP" || !strings.HasPrefix(c.Readiness.Properties["url"], "http://${THIS_HOST}:") {
				t.Errorf("%s: %s has no readiness check", name, c.Name)
			}
			for _, f := range c.Configuration.Files {
				if f.Type != "PROPERTIES" || strings.Contains(f.Dest, "/") || !strings.Contains(c.Command, " conf/"+f.Dest) {
					t.Errorf("%s: %s does not use its file %s", name, c.Name, f.Dest)
				}
				if strings.Contains(c.Command, " connect worker ") && f.Properties["file.connectors.directories"] == "" {
					t.Errorf("%s: any client of %s can read and write the files of the nodes", name, c.Name)
				}
			}
		}
	}
}

// TestContract holds the nodes' file against the points of docs/operate/process-managers.md that a Yarnfile can keep.
func TestContract(t *testing.T) {
	s := read(t, "millrace.json")
	for _, c := range s.Components {
		p := c.Configuration.Files[0].Properties
		if !strings.HasSuffix(p["node.id"], "${COMPONENT_ID}") || !strings.HasSuffix(p["log.dirs"], "/${COMPONENT_INSTANCE_NAME}") {
			t.Errorf("point 1: the id and the directory of %s do not follow the same instance", c.Name)
		}
		if !strings.HasSuffix(c.Readiness.Properties["url"], "/insync") {
			t.Errorf("point 4: %s is ready before it is in sync", c.Name)
		}
	}
	const prefix = "yarn.service.container-failure"
	pause, err := strconv.Atoi(s.Configuration.Properties[prefix+".retry-interval-ms"])
	if failures, _ := strconv.Atoi(s.Configuration.Properties[prefix+"-per-component.threshold"]); err != nil || pause > 1000 || failures < 1000 {
		t.Errorf("point 5: a restart waits for %d ms, and the service stops after %d failures", pause, failures)
	}
}

const (
	domain     = "example.com"
	jarsFolder = "CONFORMANCE_YARN_JARS"
	program    = "CONFORMANCE_YARN_PROGRAM"
)

// cluster is a ResourceManager with a NodeManager.
type cluster struct {
	t    *testing.T
	dir  string
	jars string
	url  string
}

// site writes a file of Hadoop's settings.
func (c *cluster) site(name string, settings map[string]string) {
	c.t.Helper()
	text := "<configuration>\n"
	for key, value := range settings {
		text += "<property><name>" + key + "</name><value>" + value + "</value></property>\n"
	}
	if err := os.WriteFile(filepath.Join(c.dir, "conf", name), []byte(text+"</configuration>\n"), 0o644); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) java(name, class string) *process.Process {
	cmd := exec.Command("java", "-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "--add-opens=java.base/java.lang=ALL-UNNAMED", "-cp", c.dir+"/conf:"+c.jars+"/*", class)
	cmd.Dir = c.dir
	return process.Start(c.t, name, cmd)
}

// get asks the REST API of the ResourceManager.
func (c *cluster) get(path string) string {
	answer, err := http.Get(c.url + "/ws/v1/cluster/" + path)
	if err != nil {
		return ""
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	return string(text)
}

func start(t *testing.T, jars string) *cluster {
	c := &cluster{t: t, dir: t.TempDir(), jars: jars, url: "http://127.0.0.1:8088"}
	if err := os.Mkdir(filepath.Join(c.dir, "conf"), 0o755); err != nil {
		t.Fatal(err)
	}
	c.site("core-site.xml", map[string]string{"fs.defaultFS": "file:///", "hadoop.tmp.dir": c.dir + "/tmp"})
	c.site("yarn-site.xml", map[string]string{
		"yarn.resourcemanager.hostname": "127.0.0.1", "yarn.scheduler.minimum-allocation-mb": "128", "yarn.resourcemanager.nodemanagers.heartbeat-interval-ms": "200",
		"yarn.nodemanager.hostname": "127.0.0.1", "yarn.nodemanager.local-dirs": c.dir + "/local", "yarn.nodemanager.log-dirs": c.dir + "/logs",
		"yarn.nodemanager.resource.memory-mb": "32768", "yarn.nodemanager.resource.cpu-vcores": "32", "yarn.nodemanager.vmem-check-enabled": "false",
		"yarn.nodemanager.disk-health-checker.enable": "false", "yarn.nodemanager.sleep-delay-before-sigkill.ms": "30000", "yarn.nodemanager.delete.debug-delay-sec": "600",
		// The check runs once at the start all the same, and by default refuses a disk that is over 90 % full.
		"yarn.nodemanager.disk-health-checker.max-disk-utilization-per-disk-percentage": "100",
	})
	c.site("capacity-scheduler.xml", map[string]string{"yarn.scheduler.capacity.root.queues": "default", "yarn.scheduler.capacity.root.default.capacity": "100",
		"yarn.scheduler.capacity.maximum-am-resource-percent": "1"})
	log := "log4j.rootLogger=WARN,out\nlog4j.appender.out=org.apache.log4j.ConsoleAppender\nlog4j.appender.out.layout=org.apache.log4j.PatternLayout\nlog4j.appender.out.layout.ConversionPattern=%p %c{1}: %m%n\n"
	if err := os.WriteFile(filepath.Join(c.dir, "conf", "log4j.properties"), []byte(log), 0o644); err != nil {
		t.Fatal(err)
	}
	// The NodeManager tries until the ResourceManager is there.
	c.java("ResourceManager", "org.apache.hadoop.yarn.server.resourcemanager.ResourceManager")
	c.java("NodeManager", "org.apache.hadoop.yarn.server.nodemanager.NodeManager")
	testrun.Await(t, 2*time.Minute, "a node that runs", func() bool { return strings.Contains(c.get("nodes"), `"RUNNING"`) })
	return c
}

// launch starts a service.
func (c *cluster) launch(s *service) {
	c.t.Helper()
	text, err := json.Marshal(s)
	if err != nil {
		c.t.Fatal(err)
	}
	file, source := filepath.Join(c.dir, s.Name+".json"), filepath.Join(c.dir, "Master.java")
	for name, content := range map[string][]byte{file: text, source: master} {
		if err := os.WriteFile(name, content, 0o644); err != nil {
			c.t.Fatal(err)
		}
	}
	post := func(path string, body any) string {
		c.t.Helper()
		text, err := json.Marshal(body)
		if err != nil {
			c.t.Fatal(err)
		}
		me, err := user.Current()
		if err != nil {
			c.t.Fatal(err)
		}
		answer, err := http.Post(c.url+"/ws/v1/cluster/"+path+"?user.name="+me.Username, "application/json", bytes.NewReader(text))
		if err != nil {
			c.t.Fatal(err)
		}
		defer answer.Body.Close()
		said, _ := io.ReadAll(answer.Body)
		if answer.StatusCode/100 != 2 {
			c.t.Fatalf("%s: %d %s", path, answer.StatusCode, said)
		}
		return string(said)
	}
	var made struct {
		ID string `json:"application-id"`
	}
	if err := json.Unmarshal([]byte(post("apps/new-application", nil)), &made); err != nil {
		c.t.Fatal(err)
	}
	command := fmt.Sprintf("java -Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp '%s/conf:%s/*' %s %s %s 1><LOG_DIR>/stdout 2><LOG_DIR>/stderr", c.dir, c.jars, source, file, domain)
	post("apps", map[string]any{"application-id": made.ID, "application-name": s.Name, "application-type": "yarn-service", "max-app-attempts": 1,
		"resource": map[string]int{"memory": 512, "vCores": 1}, "am-container-spec": map[string]any{"commands": map[string]string{"command": command}}})
	c.t.Cleanup(func() {
		if c.t.Failed() {
			logs, _ := filepath.Glob(c.dir + "/logs/" + made.ID + "/*/*")
			for _, name := range logs {
				if text, err := os.ReadFile(name); err == nil && len(text) > 0 {
					c.t.Logf("%s:\n%s", name, text[max(0, len(text)-4000):])
				}
			}
		}
	})
}

// pack makes the tarball that the files name.
func pack(t *testing.T, binary, to string) {
	t.Helper()
	program, err := os.ReadFile(binary)
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.Create(to)
	if err != nil {
		t.Fatal(err)
	}
	zipped, _ := gzip.NewWriterLevel(f, gzip.BestSpeed)
	archive := tar.NewWriter(zipped)
	err = archive.WriteHeader(&tar.Header{Name: "millrace", Mode: 0o755, Size: int64(len(program))})
	if err == nil {
		_, err = archive.Write(program)
	}
	for _, end := range []func() error{archive.Close, zipped.Close, f.Close} {
		if closing := end(); err == nil {
			err = closing
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}

// pidOf finds the process of a container by a part of its command line or of its settings.
func pidOf(part string) int {
	all, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range all {
		text, _ := os.ReadFile(dir + "/cmdline")
		if !strings.HasPrefix(string(text), "lib/millrace\x00") {
			continue
		}
		settings, _ := filepath.Glob(dir + "/cwd/conf/*")
		for _, name := range settings {
			more, _ := os.ReadFile(name)
			text = append(text, more...)
		}
		if strings.Contains(string(text), part) {
			pid, _ := strconv.Atoi(filepath.Base(dir))
			return pid
		}
	}
	return 0
}

// TestYARN runs the three nodes and the two workers in containers of YARN. One of each is killed, and comes back; nothing that was acknowledged is lost.
//
// All containers share the one host that there is. So each listens on the address of its own name, where the files of deploy/yarn say every address.
func TestYARN(t *testing.T) {
	if !apart.Inside() {
		t.Setenv(jarsFolder, maven.Jars(t, "yarn", pom))
		t.Setenv(program, node.Binary(t))
	}
	if !apart.Run(t) {
		return
	}
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	nodes, workers := read(t, "millrace.json"), read(t, "connect.json")
	hosts := "127.0.0.1 localhost\n"
	if name, err := os.Hostname(); err == nil {
		hosts += "127.0.0.1 " + name + "\n"
	}
	for i, s := range []*service{nodes, workers} { // as the DNS of YARN's registry answers
		for n := range s.Components[0].Containers {
			hosts += fmt.Sprintf("127.0.%d.%d %s-%d.%s.%s.%s\n", i+1, n+1, s.Components[0].Name, n, s.Name, me.Username, domain)
		}
	}
	file := filepath.Join(t.TempDir(), "hosts")
	if err := os.WriteFile(file, []byte(hosts), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount(file, "/etc/hosts", "", syscall.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}

	begun := time.Now()
	step := func(what string) { t.Logf("%5.1f s  %s", time.Since(begun).Seconds(), what) }
	c := start(t, os.Getenv(jarsFolder))
	step("YARN runs")
	tarball := filepath.Join(c.dir, "millrace.tar.gz")
	pack(t, os.Getenv(program), tarball)
	own := "://${COMPONENT_INSTANCE_NAME}.${SERVICE_NAME}.${USER}.${DOMAIN}:"
	for _, s := range []*service{nodes, workers} {
		for i := range s.Components {
			one := &s.Components[i]
			if one.Artifact != nil {
				one.Artifact.ID = "file://" + tarball
			}
			one.Resource.Memory = "1024"
			properties := one.Configuration.Files[0].Properties
			for _, key := range []string{"listeners", "http.listeners"} {
				properties[key] = strings.ReplaceAll(properties[key], "://:", own)
			}
			if dirs := properties["log.dirs"]; dirs != "" {
				properties["log.dirs"] = strings.Replace(dirs, "/var/lib", c.dir, 1)
				properties["memory.budget.bytes"] = "67108864"
				one.Command = strings.ReplaceAll(one.Command, "/var/lib", c.dir)
			}
		}
	}
	nodes.Artifact.ID = "file://" + tarball
	delete(workers.Components[0].Configuration.Files[0].Properties, "http.listeners")
	for n := range nodes.Components[0].Containers {
		if err := os.MkdirAll(fmt.Sprintf("%s/millrace/node-%d", c.dir, n), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	c.launch(nodes)

	client, err := kgo.NewClient(kgo.SeedBrokers("127.0.1.1:9092", "127.0.1.2:9092", "127.0.1.3:9092"), kgo.DefaultProduceTopic("t"), kgo.AlwaysRetryEOF(),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ConsumeTopics("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute) // for all steps, whose waits have limits of their own
	defer cancel()
	ready := func(address string) bool {
		answer, err := http.Get("http://" + address)
		if err != nil {
			return false
		}
		answer.Body.Close()
		return answer.StatusCode == http.StatusOK
	}
	allReady := func() bool {
		return ready("127.0.1.1:9644/insync") && ready("127.0.1.2:9644/insync") && ready("127.0.1.3:9644/insync")
	}
	testrun.Await(t, 2*time.Minute, "three nodes", allReady)
	step("three nodes serve")
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 1, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	written := 0
	write := func(n int) {
		t.Helper()
		for range n {
			if err := client.ProduceSync(ctx, kgo.StringRecord(strconv.Itoa(written))).FirstErr(); err != nil {
				t.Fatal(err)
			}
			written++
		}
	}
	write(20)
	kill := func(part string) {
		t.Helper()
		pid := pidOf(part)
		if pid == 0 {
			t.Fatalf("no container runs %s", part)
		}
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		testrun.Await(t, time.Minute, "a container in the place of "+strconv.Itoa(pid), func() bool { now := pidOf(part); return now != 0 && now != pid })
	}
	kill("/millrace/node-1\n") // its log.dirs
	write(20)
	testrun.Await(t, time.Minute, "the node that was killed is back and in sync", allReady)
	testrun.Await(t, time.Minute, "its log names point 3 of the contract", func() bool {
		logs, _ := filepath.Glob(c.dir + "/logs/*/*/*")
		return slices.ContainsFunc(logs, func(name string) bool {
			text, _ := os.ReadFile(name)
			return bytes.Contains(text, []byte("contract=3"))
		})
	})
	step("a node was killed, and is back")

	c.launch(workers)
	testrun.Await(t, 2*time.Minute, "two workers", func() bool { return ready("127.0.2.1:8083/health") && ready("127.0.2.2:8083/health") })
	kill("connect\x00worker\x00")
	testrun.Await(t, time.Minute, "the worker that was killed is back", func() bool { return ready("127.0.2.1:8083/health") && ready("127.0.2.2:8083/health") })
	step("a worker was killed, and is back")

	ctx, cancel = context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for read := 0; read < written; {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("of %d records %d came", written, read)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if string(r.Value) != strconv.Itoa(read) {
				t.Fatalf("record %s came where %d was due", r.Value, read)
			}
			read++
		})
	}
}
