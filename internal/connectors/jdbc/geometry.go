package jdbc

import (
	"errors"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// The sink writes a point as (x,y), and Debezium's other geometries as JSON. It fills no spatial column of PostGIS or MySQL.

var spatialTypes = strings.Fields("geometry geography point linestring polygon multipoint multilinestring multipolygon " +
	"geomcollection geometrycollection")

var errSpatialColumn = errors.New("the sink does not write geometries to a spatial column. Drop that column and let the sink create it, " +
	"and derive the geometry in a view or a generated column; or add the field to field.exclude.list")

// checkGeometry refuses one of Debezium's geometries for a spatial column, and reports a point that loses its SRID.
func (s *sink) checkGeometry(r *row, f *field, column string, t *target) error {
	if s.mapper.events == nil || f.value.IsNull() {
		return nil
	}
	if kind := logical.Of(f.schema).Kind; kind != logical.Point && kind != logical.Geometry {
		return nil
	}
	name, _, _ := strings.Cut(t.columns[column].declared, "(")
	_, name = splitName(name)
	if slices.Contains(spatialTypes, name) && (name != "point" || isMySQL(s.c)) {
		return errSpatialColumn
	}
	if key := [2]string{r.table, column}; f.lacksSRID && !s.rounded[key] {
		s.rounded[key] = true
		// Verdict: exception: A value that is finer than the column, the type or the unit which the user has chosen is cut, with a finding.
		loss := tableLoss(r, "SRID "+column, "has the points of the column %s without their SRID, because the sink writes only "+
			"their coordinates. Supply the SRID where you read them.", column)
		loss.Expected = true // no setting keeps the SRID, so a warning would return with each point
		s.t.ReportLoss(loss)
	}
	return nil
}

// hasSRID reports whether a geometry names a spatial reference system.
func hasSRID(geometry connect.Value) bool {
	srid, _ := geometry.Field("srid")
	return !srid.IsNull() && srid.Int() != 0
}
