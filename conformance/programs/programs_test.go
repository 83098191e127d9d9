package programs

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/cache"
	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/maven"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

type guarantee int

const (
	atLeastOnce guarantee = iota
	exactlyOnce
)

type program struct {
	name string
	// install returns the command line for the sources in dir.
	install func(t *testing.T, dir string) []string
	// pins is the file, relative to the sources, that has the versions of the libraries.
	pins      string
	libraries []string
	light     bool // it runs without LONG

	guarantee        guarantee
	stateful         bool
	readsUncommitted bool     // its input must have no aborted records
	group            string   // empty if it commits no offsets
	acls             []string // beyond reading its input, writing its output and using its group

	// hangsWithoutCoordinator marks a program that needs a restart after the kill of a broker. The transactional producer of librdkafka
	// can keep waiting for its former group coordinator: https://github.com/confluentinc/librdkafka/issues/5511.
	hangsWithoutCoordinator bool

	// resume starts the job on a new cluster as docs/move/applications.md says. It is nil if that page has no steps for the program.
	// Such a program stops cleanly when its standard input ends.
	resume func(*job)
}

var programs = []program{
	{name: "flink", install: mavenProject, pins: "pom.xml", libraries: []string{"flink-clients", "flink-connector-kafka"},
		guarantee: exactlyOnce, stateful: true, group: "flink", acls: []string{"write txn:flink-*"}, resume: resumeFlink},
	{name: "spark", install: mavenProject, pins: "pom.xml", libraries: []string{"spark-sql_2.13"},
		guarantee: atLeastOnce, stateful: true, resume: (*job).start},
	{name: "streams", install: kafkaStreams, pins: "../../../kafka/oracle/streams.pom.xml", libraries: []string{"kafka.version"},
		guarantee: exactlyOnce, stateful: true, group: "streams", resume: (*job).start,
		acls: append(internalTopics("streams-counts-*"), "write txn:streams-*")},
	{name: "spring", install: mavenProject, pins: "pom.xml", libraries: []string{"spring-boot-starter-kafka"},
		guarantee: exactlyOnce, group: "spring", acls: []string{"write txn:spring-*"}},
	{name: "clickhouse", install: pythonProject, pins: "requirements.txt", libraries: []string{"chdb"},
		guarantee: atLeastOnce, group: "clickhouse"},
	{name: "quix", install: pythonProject, pins: "requirements.txt", libraries: []string{"quixstreams"}, hangsWithoutCoordinator: true,
		guarantee: exactlyOnce, stateful: true, group: "quix",
		acls: append(internalTopics("changelog__quix-*"), "write txn:quix*", "describe-configs topic:quix-*")},
	{name: "faust", install: pythonProject, pins: "requirements.txt", libraries: []string{"faust_streaming", "aiokafka"},
		guarantee: atLeastOnce, stateful: true, readsUncommitted: true, group: "faust",
		acls: append(internalTopics("faust-seen-changelog"), internalTopics("faust-__assignor-__leader")...)},
	{name: "nestjs", install: nodeProject, pins: "package.json", libraries: []string{"@nestjs/microservices", "kafkajs"}, light: true,
		guarantee: atLeastOnce, group: "nestjs-server"},
}

func internalTopics(pattern string) (acls []string) {
	for _, operation := range []string{"create", "read", "write", "describe-configs"} {
		acls = append(acls, operation+" topic:"+pattern)
	}
	return acls
}

func (p program) inputTopic() string  { return p.name + "-in" }
func (p program) outputTopic() string { return p.name + "-out" }

// eachProgram runs a parallel subtest for each program.
func eachProgram(t *testing.T, some []program, test func(*testing.T, program)) {
	for _, p := range some {
		t.Run(p.name, func(t *testing.T) {
			if !p.light {
				testrun.NeedsLong(t)
			}
			t.Parallel()
			test(t, p)
		})
	}
}

func mavenProject(t *testing.T, dir string) []string {
	return javaCommand(t, dir, maven.Jars(t, "programs-"+filepath.Base(dir), readFile(t, dir, "pom.xml"))+"/*")
}

func kafkaStreams(t *testing.T, dir string) []string {
	return javaCommand(t, dir, oracle.ClassPath(t, "streams"))
}

func javaCommand(t *testing.T, dir, jars string) []string {
	classes := installed(t, dir, "Job.java", func(to string) error { return cache.CompileJava(to, filepath.Join(dir, "Job.java"), jars) })
	return []string{"java", "-Xmx768m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData",
		"--add-opens=java.base/sun.nio.ch=ALL-UNNAMED", "--add-opens=java.base/java.nio=ALL-UNNAMED", // for Spark
		"-Djava.io.tmpdir=" + t.TempDir(), "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", classes + ":" + jars, "Job"}
}

func pythonProject(t *testing.T, dir string) []string {
	env := installed(t, dir, "requirements.txt", func(to string) error { return cache.InstallPython(to, filepath.Join(dir, "requirements.txt")) })
	return []string{filepath.Join(env, "bin", "python"), "-u", filepath.Join(dir, "job.py")}
}

func nodeProject(t *testing.T, dir string) []string {
	project := installed(t, dir, "package-lock.json", func(to string) error { return cache.InstallNode(to, dir) })
	return []string{"env", "NODE_PATH=" + filepath.Join(project, "node_modules"), "node", filepath.Join(dir, "job.js")}
}

// installed returns a directory of the cache, which install fills again whenever the file in dir has changed.
func installed(t *testing.T, dir, file string, install func(to string) error) string {
	to, err := cache.Dir("programs-"+filepath.Base(dir), readFile(t, dir, file), install)
	check(t, err)
	return to
}

func TestThePageHasTheVersions(t *testing.T) {
	rows := strings.Split(strings.ToLower(string(readFile(t, "../../docs/start/works-with.md"))), "\n")
	for _, p := range programs {
		for _, library := range p.libraries {
			pin := regexp.MustCompile(regexp.QuoteMeta(library) + `[<>="]\D*(\d[\d.-]*)`).FindSubmatch(readFile(t, "testdata", p.name, p.pins))
			if pin == nil {
				t.Fatalf("%s of %s does not pin %s", p.pins, p.name, library)
			}
			if !slices.ContainsFunc(rows, func(row string) bool { return strings.Contains(row, p.name) && strings.Contains(row, string(pin[1])) }) {
				t.Errorf("the page has no row for %s with %s %s", p.name, library, pin[1])
			}
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path ...string) []byte {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(path...))
	check(t, err)
	return content
}

func writeFile(t *testing.T, dir, name, content string) (path string) {
	t.Helper()
	path = filepath.Join(dir, name)
	check(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}
