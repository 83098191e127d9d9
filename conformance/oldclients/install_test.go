package oldclients

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/cache"
	"github.com/millrace-io/millrace/conformance/maven"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// An installer installs a version of a library once, and returns the command of its driver.
type installer func(t *testing.T, version string) []string

func run(name string, args ...string) error {
	if out, errOut, err := process.Run(10*time.Minute, name, args...); err != nil {
		return fmt.Errorf("%s: %w\n%s%s", name, err, out, errOut)
	}
	return nil
}

// installed returns a directory of the cache that depends on pins and on files of testdata.
func installed(t *testing.T, pins string, files []string, install func(dir string) error) string {
	for _, file := range files {
		content, err := os.ReadFile(filepath.Join("testdata", file))
		check(t, err)
		pins += string(content)
	}
	dir, err := cache.Dir("old-clients/client", []byte(pins), install)
	check(t, err)
	return dir
}

func python(t *testing.T, driver string, pip ...string) []string {
	dir := installed(t, strings.Join(pip, " "), nil, func(dir string) error {
		return run("python3", append([]string{"-m", "pip", "install", "-q", "--no-deps", "--no-compile", "--target", dir}, pip...)...)
	})
	return []string{"env", "PYTHONPATH=" + dir, "python3", "-S", filepath.Join("testdata", driver)}
}

func kafkaPython(t *testing.T, version string) []string {
	return python(t, "kafka_python.py", "kafka-python=="+version, "six==1.17.0", "python-snappy==0.7.3", "cramjam==2.16.0", "lz4==4.4.5", "xxhash==4.1.0")
}

func librdkafka(t *testing.T, version string) []string {
	return python(t, "librdkafka.py", "confluent-kafka=="+version, "--python-version=3.6", "--abi=cp36m", "--platform=manylinux1_x86_64")
}

func java(t *testing.T, version string) []string {
	testrun.NeedsLong(t)
	jars := maven.Jars(t, "kafka-clients-"+version, fmt.Appendf(nil, `<project><modelVersion>4.0.0</modelVersion>
<groupId>test</groupId><artifactId>old</artifactId><version>1</version><dependencies><dependency>
<groupId>org.apache.kafka</groupId><artifactId>kafka-clients</artifactId><version>%s</version>
</dependency></dependencies></project>`, version))
	return []string{"java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", jars + "/*", "testdata/Driver.java"}
}

// goDriver builds testdata/NAME/main.go with the module files VERSION.mod and VERSION.sum beside it.
func goDriver(name string) installer {
	return func(t *testing.T, version string) []string {
		testrun.NeedsLong(t)
		dir := installed(t, "", []string{name + "/main.go", name + "/" + version + ".mod"}, func(dir string) error {
			return run("go", "build", "-C", "testdata/"+name, "-modfile", version+".mod", "-o", dir+"/driver", "main.go")
		})
		return []string{dir + "/driver"}
	}
}

// nodeDriver runs testdata/node/NAME.js. Its version is pinned in package.json.
func nodeDriver(name string) installer {
	return func(t *testing.T, _ string) []string {
		testrun.NeedsLong(t)
		dir := installed(t, "", []string{"node/package-lock.json"}, func(dir string) error { return cache.InstallNode(dir, "testdata/node") })
		return []string{"env", "NODE_PATH=" + dir + "/node_modules", "node", "testdata/node/" + name + ".js"}
	}
}
