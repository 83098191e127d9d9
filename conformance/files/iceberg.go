package files

import (
	_ "embed"
	"path/filepath"
	"testing"

	"github.com/millrace-io/millrace/conformance/maven"
)

var (
	//go:embed requirements-iceberg.txt
	icebergRequirements string
	//go:embed requirements-spark-iceberg.txt
	sparkIcebergRequirements string
	//go:embed iceberg-sink.pom.xml
	icebergSinkPOM []byte
	//go:embed iceberg-spark.pom.xml
	icebergSparkPOM []byte
)

// PyIceberg returns the path of a Python that reads Iceberg tables with a catalog in SQLite.
func PyIceberg(t testing.TB) string {
	t.Helper()
	return Install(t, "pyiceberg", icebergRequirements)
}

// SparkWithIceberg returns the path of a Python with the latest Spark for which Iceberg has a runtime, and the jar of that runtime.
func SparkWithIceberg(t testing.TB) (python, jar string) {
	t.Helper()
	jars, _ := filepath.Glob(filepath.Join(maven.Jars(t, "iceberg-spark", icebergSparkPOM), "iceberg-spark-runtime-*.jar"))
	if len(jars) != 1 {
		t.Fatalf("Iceberg's runtime for Spark is %v", jars)
	}
	return Install(t, "spark-iceberg", sparkIcebergRequirements), jars[0]
}

// ApacheIcebergSink returns the directory of the plugin, which can keep its catalog in SQLite or have none.
func ApacheIcebergSink(t testing.TB) string {
	t.Helper()
	return maven.Jars(t, "iceberg-sink", icebergSinkPOM)
}
