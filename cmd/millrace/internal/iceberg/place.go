package iceberg

import (
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	sink "github.com/millrace-io/millrace/internal/connectors/iceberg"
)

// place is where a table is.
type place struct {
	catalog   string // the URL of a REST catalog; "": there is none
	warehouse string
	table     string
}

// placeOf takes the settings of a sink.
func placeOf(props map[string]string, table string) place {
	return place{props[sink.CatalogPrefix+"uri"], props[sink.CatalogPrefix+"warehouse"], table}
}

// absolute resolves a directory, because the worker has another working directory.
func absolute(location string) (string, error) {
	if strings.Contains(location, "://") {
		return strings.TrimSuffix(location, "/"), nil
	}
	return filepath.Abs(location)
}

// openers returns the lines that open the table in three query engines. They have no credentials.
func (p place) openers() string {
	const format = "PyIceberg  %s\nDuckDB     %s\nSpark      %s\n"
	if p.catalog == "" {
		dir := p.warehouse + "/" + strings.ReplaceAll(p.table, ".", "/")
		return fmt.Sprintf(format,
			fmt.Sprintf("from pyiceberg.table import StaticTable; table = StaticTable.from_metadata(%q)", dir),
			fmt.Sprintf("SELECT * FROM iceberg_scan(%s);", literal(dir)),
			fmt.Sprintf(`table = spark.read.format("iceberg").load(%q)`, strings.Replace(dir, "s3://", "s3a://", 1)))
	}
	address := p.catalog
	if u, err := url.Parse(address); err == nil {
		u.User = nil
		address = u.String()
	}
	python, spark := "", "--conf spark.sql.catalog.lake=org.apache.iceberg.spark.SparkCatalog --conf spark.sql.catalog.lake.type=rest"
	if spark += " --conf spark.sql.catalog.lake.uri=" + address; p.warehouse != "" {
		python, spark = fmt.Sprintf(", warehouse=%q", p.warehouse), spark+" --conf spark.sql.catalog.lake.warehouse="+p.warehouse
	}
	return fmt.Sprintf(format,
		fmt.Sprintf(`from pyiceberg.catalog import load_catalog; table = load_catalog("lake", uri=%q%s).load_table(%q)`, address, python, p.table),
		fmt.Sprintf("ATTACH %s AS lake (TYPE iceberg, ENDPOINT %s); SELECT * FROM lake.%s;", literal(p.warehouse), literal(address), p.table),
		fmt.Sprintf("spark-sql %s -e 'SELECT * FROM lake.%s'", spark, p.table))
}

func literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }
