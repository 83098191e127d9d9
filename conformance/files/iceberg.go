package files

import (
	_ "embed"
	"path/filepath"
	"strings"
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

// SparkWithIceberg returns the path of a Python with the latest Spark for which Iceberg has a runtime, and the jars that go before Spark's
// own: that runtime, and a Hadoop that works on Java 25.
func SparkWithIceberg(t testing.TB) (python, classPath string) {
	t.Helper()
	dir := maven.Jars(t, "iceberg-spark", icebergSparkPOM)
	iceberg, _ := filepath.Glob(filepath.Join(dir, "iceberg-spark-runtime-*.jar"))
	hadoop, _ := filepath.Glob(filepath.Join(dir, "hadoop-client-*.jar"))
	return Install(t, "spark-iceberg", sparkIcebergRequirements), strings.Join(append(iceberg, hadoop...), ":")
}

// ApacheIcebergSink returns the directory of the plugin, which can keep its catalog in SQLite or have none.
func ApacheIcebergSink(t testing.TB) string {
	t.Helper()
	return maven.Jars(t, "iceberg-sink", icebergSinkPOM)
}
