// Package icebergrest tests our table layer against Iceberg's Java library, with the REST catalog of its own tests, and against PyIceberg.
// It needs mvn, a JDK and python3.
package icebergrest

import (
	_ "embed"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/maven"
	"github.com/millrace-io/millrace/conformance/process"
)

var (
	//go:embed pom.xml
	pom []byte
	//go:embed Catalog.java
	program []byte
)

// Java is a JVM with a REST catalog, which can also read and change tables.
type Java struct {
	URL       string // of the REST catalog
	Warehouse string // of the tables without a catalog that it can open
}

// Start starts the JVM on loopback.
func Start(t testing.TB) Java {
	t.Helper()
	jars, home, addr := maven.Jars(t, "iceberg-rest", pom), t.TempDir(), process.FreeAddr(t)
	_, port, _ := net.SplitHostPort(addr)
	source := filepath.Join(home, "Catalog.java")
	if err := os.WriteFile(source, program, 0o644); err != nil {
		t.Fatal(err)
	}
	java := exec.Command("java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", jars+"/*", source, port, home)
	process.Start(t, "Iceberg's REST catalog", java).AwaitPort(t, addr, 5*time.Minute)
	return Java{URL: "http://" + addr, Warehouse: filepath.Join(home, "hadoop")}
}

// Do has Iceberg's library carry out an action of Catalog.java on a table of the catalog "rest" or "hadoop", and returns the result.
func (j Java) Do(t testing.TB, catalog, table, action, argument string) string {
	t.Helper()
	response, err := http.Get(j.URL + "/do/" + action + "?" + url.Values{"catalog": {catalog}, "table": {table}, "argument": {argument}}.Encode())
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	result, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: %v\n%.3000s", action, argument, err, result)
	}
	return string(result)
}
